/**
 * What a BMC answered: the JSON body of each Redfish path, or the output of each ipmitool command. The key `status` maps the paths
 * that failed to their HTTP status. `RedfishMock` in the tests serves this form.
 */
export type BmcRecording = Record<string, unknown> & { status?: Record<string, number> };

/** Matches the names of the BIOS settings and other properties whose values must not leave the BMC. */
export const secretName = /passw|pwd|passphrase|secret|token$|community|(?:private|license|encryption)_?key/i;

/** Adds an answer to a recording. The values of properties with secret names become null, as Redfish shows a password. */
export function record(recording: BmcRecording, request: string, body: unknown, status = 200): void {
  const key = request.replace(/^https?:\/\/[^/]*/, "").replace(/\/$/, "");
  if (key === "status" || key === "__proto__") return;
  const text = JSON.stringify(body ?? {}, (name, value: unknown) => (secretName.test(name) ? null : value));
  recording[key] = JSON.parse(text);
  if (status !== 200) (recording.status ??= {})[key] = status;
  else delete recording.status?.[key];
}
