/**
 * A set of fixed-width integer rows, numbered in insertion order. It stores search states in a few bytes each, without
 * objects. Whole rows are compared, so hash collisions never merge two states. It uses open addressing with linear
 * probing, at a load factor of at most 0.5.
 */

const ROWS_AT_FIRST = 1_024;

export class RowSet {
  readonly width: number;
  #size = 0;
  #rows: Int32Array;
  /** The hash table. Each slot holds a row number plus 1, or 0 if empty. */
  #slots: Int32Array;

  constructor(width: number) {
    this.width = width;
    this.#rows = new Int32Array(ROWS_AT_FIRST * width);
    this.#slots = new Int32Array(ROWS_AT_FIRST * 2);
  }

  get size(): number {
    return this.#size;
  }

  /** Returns the row's number, adding the row if it is new. A new row's number is the previous `size`. */
  add(row: Int32Array): number {
    const { width } = this;
    const rows = this.#rows;
    const slots = this.#slots;
    const mask = slots.length - 1;
    let slot = hash(row, 0, width) & mask;
    for (;;) {
      const found = slots[slot] as number;
      if (found === 0) break;
      const at = (found - 1) * width;
      let i = 0;
      while (i < width && rows[at + i] === row[i]) i++;
      if (i === width) return found - 1;
      slot = (slot + 1) & mask;
    }
    const number = this.#size++;
    slots[slot] = number + 1;
    if (this.#size * width > rows.length) this.#growRows();
    this.#rows.set(row, number * width);
    if (this.#size * 2 > slots.length) this.#growSlots();
    return number;
  }

  /** Copies a row into `into`. */
  read(number: number, into: Int32Array): void {
    const at = number * this.width;
    const rows = this.#rows;
    for (let i = 0; i < this.width; i++) into[i] = rows[at + i] as number;
  }

  /** Returns one column of a row. */
  part(number: number, column: number): number {
    return this.#rows[number * this.width + column] as number;
  }

  #growRows(): void {
    const rows = new Int32Array(this.#rows.length * 2);
    rows.set(this.#rows);
    this.#rows = rows;
  }

  #growSlots(): void {
    const slots = new Int32Array(this.#slots.length * 2);
    const mask = slots.length - 1;
    for (let number = 0; number < this.#size; number++) {
      let slot = hash(this.#rows, number * this.width, this.width) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = number + 1;
    }
    this.#slots = slots;
  }
}

/** A multiply-xorshift hash. The final shift mixes high bits into the low bits, which select the slot. */
function hash(row: Int32Array, at: number, width: number): number {
  let h = width;
  for (let i = at; i < at + width; i++) {
    h = Math.imul(h ^ (row[i] as number), 0x9e3779b1);
    h ^= h >>> 15;
  }
  h = Math.imul(h, 0x85ebca6b);
  return (h ^ (h >>> 13)) >>> 0;
}
