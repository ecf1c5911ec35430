/**
 * Memoizes a function for as long as its argument object exists. The result must depend only on that object, which must
 * not change. This holds for the configuration and the inventory, which are replaced and never edited.
 */
export function keptFor<Key extends object, Value>(make: (key: Key) => Value): (key: Key) => Value {
  const kept = new WeakMap<Key, Value>();
  return (key) => {
    const known = kept.get(key);
    if (known !== undefined) return known;
    const made = make(key);
    kept.set(key, made);
    return made;
  };
}
