/** Returns the text if it fits the limit. Otherwise replaces its middle, since an error often ends with the cause or the fix. */
export function shorten(text: string, limit: number): string {
  if (text.length <= limit) return text;
  const gap = " [...] ";
  const end = Math.floor((limit - gap.length) / 2);
  return `${text.slice(0, limit - gap.length - end)}${gap}${text.slice(-end)}`.toWellFormed();
}
