/** A growable list of 32-bit integers, using four bytes per item. */
export class IntList {
  #items = new Int32Array(1_024);
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(item: number): void {
    if (this.#length === this.#items.length) {
      const items = new Int32Array(this.#length * 2);
      items.set(this.#items);
      this.#items = items;
    }
    this.#items[this.#length++] = item;
  }

  clear(): void {
    this.#length = 0;
  }

  at(index: number): number {
    return this.#items[index] as number;
  }
}
