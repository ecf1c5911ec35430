/**
 * Wraps a function so that each result is cached for as long as the argument object exists. The result must depend only
 * on that object, and the object must never be modified. The configuration and the inventory meet this condition,
 * because a change replaces them with new objects.
 */
export function memoize<Key extends object, Value>(compute: (key: Key) => Value): (key: Key) => Value {
  const cache = new WeakMap<Key, Value>();
  return (key) => {
    const cached = cache.get(key);
    if (cached !== undefined) return cached;
    const value = compute(key);
    cache.set(key, value);
    return value;
  };
}
