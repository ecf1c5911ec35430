/** Publishes each value to all listeners. A listener that throws is removed, and the others still receive the value. */
export class Bus<T> {
  readonly #listeners = new Set<(value: T) => void>();

  /** Adds a listener and returns a function that removes it. */
  subscribe(listener: (value: T) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  publish(value: T): void {
    for (const listener of this.#listeners) {
      try {
        listener(value);
      } catch {
        this.#listeners.delete(listener);
      }
    }
  }
}
