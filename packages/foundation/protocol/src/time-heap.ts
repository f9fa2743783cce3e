/** The priority queue behind timers and simulated events. */

/** An item in a `TimeHeap`. The heap sets all three fields. */
export interface Scheduled {
  /** The time at which the item is due. */
  at: number;
  /** Orders items with the same time. */
  order: number;
  /** The position in the heap, or -1 if the item is not in it. */
  heapIndex: number;
}

/** A binary heap ordered by time, and then by the order in which items were added. */
export class TimeHeap<Item extends Scheduled> {
  readonly #items: Item[] = [];
  #order = 0;

  /** The number of items. */
  get size(): number {
    return this.#items.length;
  }

  /** The earliest item. */
  get first(): Item | undefined {
    return this.#items[0];
  }

  /** Adds an item that is not in the heap. */
  add(at: number, item: Item): void {
    item.at = at;
    item.order = this.#order++;
    this.#siftUp(item, this.#items.push(item) - 1);
  }

  /** Gives an item in the heap a new time. It goes behind other items with that time. */
  move(at: number, item: Item): void {
    item.at = at;
    item.order = this.#order++;
    this.#siftUp(item, item.heapIndex);
    this.#siftDown(item, item.heapIndex);
  }

  /** Removes and returns the earliest item. */
  take(): Item | undefined {
    const first = this.#items[0];
    if (first !== undefined) this.remove(first);
    return first;
  }

  /** Removes an item that is in the heap. */
  remove(item: Item): void {
    const last = this.#items.pop() as Item;
    const index = item.heapIndex;
    item.heapIndex = -1;
    if (last === item) return;
    this.#siftUp(last, index);
    this.#siftDown(last, last.heapIndex);
  }

  /** Removes all items. */
  clear(): void {
    for (const item of this.#items.splice(0)) item.heapIndex = -1;
  }

  #siftUp(item: Item, from: number): void {
    const items = this.#items;
    let index = from;
    while (index > 0) {
      const above = (index - 1) >> 1;
      const parent = items[above] as Item;
      if (!isBefore(item, parent)) break;
      items[index] = parent;
      parent.heapIndex = index;
      index = above;
    }
    items[index] = item;
    item.heapIndex = index;
  }

  #siftDown(item: Item, from: number): void {
    const items = this.#items;
    let index = from;
    for (let below = 2 * index + 1; below < items.length; below = 2 * index + 1) {
      if (below + 1 < items.length && isBefore(items[below + 1] as Item, items[below] as Item)) below++;
      const child = items[below] as Item;
      if (!isBefore(child, item)) break;
      items[index] = child;
      child.heapIndex = index;
      index = below;
    }
    items[index] = item;
    item.heapIndex = index;
  }
}

const isBefore = (a: Scheduled, b: Scheduled): boolean => a.at < b.at || (a.at === b.at && a.order < b.order);
