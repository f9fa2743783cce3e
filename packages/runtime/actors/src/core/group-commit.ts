/**
 * Group commit: records persisted during a write are collected and written as one batch. A slow disk therefore gets
 * larger batches rather than a longer queue of syncs. Records and their outcomes stay in order.
 */

/** Batches the records persisted in one turn. Records persisted during a write go into the next batch. */
export class GroupCommit<Item> {
  private readonly atClose: (work: () => void) => void;
  private readonly append: (items: readonly Item[]) => Promise<void> | undefined;
  /** Reports the outcome of the items in [from, to), counted from the first item. */
  private readonly ended: (from: number, to: number, failure: unknown) => void;
  private gathered: Item[] = [];
  private isAtWork = false;
  private count: number;

  constructor(
    /** Runs a callback at the end of the turn, since one step or batch of messages may persist several records. */
    atClose: (work: () => void) => void,
    append: (items: readonly Item[]) => Promise<void> | undefined,
    ended: (from: number, to: number, failure: unknown) => void,
    /** The number of the first item. */
    count = 0,
  ) {
    this.atClose = atClose;
    this.append = append;
    this.ended = ended;
    this.count = count;
  }

  add(item: Item): void {
    this.gathered.push(item);
    if (this.isAtWork) return;
    this.isAtWork = true;
    this.atClose(() => this.work());
  }

  /**
   * Discards unwritten records. Otherwise a vote queued behind a sync could be written after the restarted member has
   * voted differently.
   */
  close(): void {
    this.gathered = [];
  }

  private work(): void {
    const group = this.gathered;
    this.isAtWork = group.length > 0;
    if (!this.isAtWork) return;
    const from = this.count;
    const to = from + group.length;
    this.gathered = [];
    this.count = to;
    const next = (failure: unknown): void => {
      this.ended(from, to, failure);
      this.work();
    };
    let appended: Promise<void> | undefined;
    try {
      appended = this.append(group);
    } catch (error) {
      // A storage that throws synchronously must not block later batches.
      appended = Promise.reject(error);
    }
    if (appended === undefined) next(undefined);
    else
      appended.then(
        () => next(undefined),
        (error: unknown) => next(error ?? new Error('rejected without a reason')),
      );
  }
}
