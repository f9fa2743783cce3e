/**
 * The set of visited configurations. A configuration is a set of linearized operations plus the resulting state.
 * Entries are compared exactly, because a hash collision could make a legal history appear illegal.
 *
 * The bit set of completed operations is a run of ones, a mixed region, then zeros. Only the words of the mixed region
 * are stored. All entries share one typed array, which avoids an object per configuration.
 *
 * @paper Lowe: Testing for linearizability (2017), memoization of configurations
 */

const INITIAL_SLOTS = 1 << 10;
const INITIAL_WORDS = 1 << 12;
const BYTES_PER_WORD = 4;
/** The header of an entry: hash, state, index of the first stored word, and number of stored words. */
const HEAD = 4;

export class Configurations {
  count = 0;
  readonly #completedWords: number;
  /**
   * A hash table with linear probing, at most half full. A slot holds an offset into `words` plus one, or 0 if free.
   */
  #slots = new Int32Array(INITIAL_SLOTS);
  #words = new Int32Array(INITIAL_WORDS);
  #end = 0;

  /**
   * @param completedWords The number of leading words for completed operations. The rest are for pending operations.
   */
  constructor(completedWords: number) {
    this.#completedWords = completedWords;
  }

  get bytes(): number {
    return (this.#slots.length + this.#words.length) * BYTES_PER_WORD;
  }

  /** Adds a configuration. Returns false if it was already present. */
  add(set: Int32Array, low: number, high: number, state: number, hash: number): boolean {
    const words = this.#words;
    const mask = this.#slots.length - 1;
    let slot = hash & mask;
    for (let found = this.#slots[slot] as number; found !== 0; found = this.#slots[slot] as number) {
      const at = found - 1;
      if (words[at] === hash && words[at + 1] === state && this.#equals(at, set, low, high)) return false;
      slot = (slot + 1) & mask;
    }
    this.#slots[slot] = this.#append(set, low, high, state, hash) + 1;
    this.count++;
    if (this.count * 2 > this.#slots.length) this.#growSlots();
    return true;
  }

  #equals(at: number, set: Int32Array, low: number, high: number): boolean {
    const words = this.#words;
    const size = high - low + 1;
    if (words[at + 2] !== low || words[at + 3] !== size) return false;
    let word = at + HEAD;
    for (let i = low; i <= high; i++) if (words[word++] !== set[i]) return false;
    for (let i = this.#completedWords; i < set.length; i++) if (words[word++] !== set[i]) return false;
    return true;
  }

  #append(set: Int32Array, low: number, high: number, state: number, hash: number): number {
    const at = this.#end;
    const size = high - low + 1;
    this.#end = at + HEAD + size + set.length - this.#completedWords;
    if (this.#end > this.#words.length) this.#growWords();
    const words = this.#words;
    words[at] = hash;
    words[at + 1] = state;
    words[at + 2] = low;
    words[at + 3] = size;
    let word = at + HEAD;
    for (let i = low; i <= high; i++) words[word++] = set[i] as number;
    for (let i = this.#completedWords; i < set.length; i++) words[word++] = set[i] as number;
    return at;
  }

  #growWords(): void {
    const larger = new Int32Array(Math.max(this.#words.length * 2, this.#end));
    larger.set(this.#words);
    this.#words = larger;
  }

  #growSlots(): void {
    const old = this.#slots;
    const slots = new Int32Array(old.length * 2);
    const mask = slots.length - 1;
    for (const found of old) {
      if (found === 0) continue;
      let slot = (this.#words[found - 1] as number) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = found;
    }
    this.#slots = slots;
  }
}
