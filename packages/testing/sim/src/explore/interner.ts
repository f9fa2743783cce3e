const SAMPLE_MAX = 100;

/** Assigns consecutive numbers, starting at 0, to distinct keys. */
export class Interner<T> {
  readonly #items: T[] = [];
  readonly #numbers = new Map<string, number>();

  get size(): number {
    return this.#items.length;
  }

  /** Returns the key's number. Calls `make` to create the item if the key is new. */
  number(key: string, make: () => T): number {
    const known = this.#numbers.get(key);
    if (known !== undefined) return known;
    const number = this.#items.length;
    this.#numbers.set(key, number);
    this.#items.push(make());
    return number;
  }

  at(number: number): T {
    return this.#items[number] as T;
  }

  /** Returns whether items still match their original keys. Checks an even sample of at most `SAMPLE_MAX` items. */
  isIntact(keyOf: (item: T) => string): boolean {
    const stride = Math.ceil(this.size / SAMPLE_MAX);
    for (let number = 0; number < this.size; number += stride)
      if (this.#numbers.get(keyOf(this.at(number))) !== number) return false;
    return true;
  }
}
