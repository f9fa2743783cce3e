/** A FIFO queue on a growing ring buffer. `Array.prototype.shift` would take linear time on long arrays. */
export class Queue<T> {
  private items: (T | undefined)[] = new Array(16).fill(undefined);
  private mask = 15;
  private head = 0;
  size = 0;

  static from<T>(items: Iterable<T>): Queue<T> {
    const queue = new Queue<T>();
    for (const item of items) queue.push(item);
    return queue;
  }

  push(item: T): void {
    if (this.size > this.mask) this.grow();
    this.items[(this.head + this.size++) & this.mask] = item;
  }

  /** Returns the oldest item. The queue must not be empty. */
  peek(): T {
    return this.items[this.head] as T;
  }

  /** Removes the oldest item. The queue must not be empty. */
  shift(): T {
    const item = this.items[this.head] as T;
    this.items[this.head] = undefined;
    this.head = (this.head + 1) & this.mask;
    this.size--;
    return item;
  }

  /** Moves the newest `count` items to the front, keeping their order. */
  promote(count: number): void {
    const { items, mask } = this;
    for (let left = count; left > 0; left--) {
      const last = (this.head + this.size - 1) & mask;
      const item = items[last];
      items[last] = undefined;
      this.head = (this.head - 1) & mask;
      items[this.head] = item;
    }
  }

  /** Oldest first. */
  toArray(): T[] {
    return Array.from({ length: this.size }, (_, at) => this.items[(this.head + at) & this.mask] as T);
  }

  private grow(): void {
    const items = new Array(this.items.length * 2).fill(undefined);
    for (let i = 0; i < this.size; i++) items[i] = this.items[(this.head + i) & this.mask];
    this.items = items;
    this.mask = items.length - 1;
    this.head = 0;
  }
}
