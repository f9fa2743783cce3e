/**
 * Pending requests by number: asks by correlation id, or a core's requests by serial number.
 *
 * Numbers are sequential and most requests are answered quickly, so each gets a slot in a ring buffer. That is faster
 * than a Map, which hashes and rehashes. A Map also burdens the GC: once one of its tables is in the old generation, it
 * keeps its successors and their contents alive.
 *
 * Numbers from another node may be arbitrary, so an entry whose slot is taken goes to a Map.
 */

const SLOTS = 64;
const SLOTS_MAX = 1 << 16;
/** A ring larger than this shrinks when it becomes empty. */
const SLOTS_KEPT = 1_024;

export class InFlight<T extends { readonly correlation: number }> {
  private slots: (T | undefined)[] = new Array<T | undefined>(SLOTS).fill(undefined);
  /** Entries whose slot was taken. */
  private readonly others = new Map<number, T>();
  size = 0;

  get(correlation: number): T | undefined {
    const { slots } = this;
    const found = slots[correlation & (slots.length - 1)];
    if (found !== undefined && found.correlation === correlation) return found;
    return this.others.size === 0 ? undefined : this.others.get(correlation);
  }

  has(correlation: number): boolean {
    return this.get(correlation) !== undefined;
  }

  /** Adds an entry, replacing any with the same correlation id. */
  add(ask: T): void {
    const { correlation } = ask;
    this.delete(correlation);
    this.size++;
    const at = correlation & (this.slots.length - 1);
    if (this.slots[at] === undefined) this.slots[at] = ask;
    else {
      this.others.set(correlation, ask);
      if (this.size > this.slots.length >> 1 && this.slots.length < SLOTS_MAX) this.arrange(2 * this.slots.length);
    }
  }

  delete(correlation: number): void {
    const { slots } = this;
    const at = correlation & (slots.length - 1);
    const found = slots[at];
    if (found !== undefined && found.correlation === correlation) slots[at] = undefined;
    else if (this.others.size === 0 || !this.others.delete(correlation)) return;
    if (--this.size === 0 && slots.length > SLOTS_KEPT) this.arrange(SLOTS);
  }

  /** Returns the entries sorted by correlation id. */
  values(): T[] {
    const all = this.slots.filter((ask) => ask !== undefined);
    return [...all, ...this.others.values()].sort((a, b) => a.correlation - b.correlation);
  }

  private arrange(length: number): void {
    const all = this.values();
    this.slots = new Array<T | undefined>(length).fill(undefined);
    this.others.clear();
    for (const ask of all) {
      const at = ask.correlation & (length - 1);
      if (this.slots[at] === undefined) this.slots[at] = ask;
      else this.others.set(ask.correlation, ask);
    }
  }
}
