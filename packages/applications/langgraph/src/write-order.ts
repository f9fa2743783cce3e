/**
 * Orders a saver's writes to each thread. LangGraph does not await a task's writes before it saves the next checkpoint, so
 * a small checkpoint could overtake a large write. Different tasks still write concurrently, and share a save.
 */
export class WriteOrder {
  /** For each thread, the latest unfinished write of each task, and under undefined that of the whole thread. */
  private readonly threads = new Map<string, Map<string | undefined, Promise<void>>>();

  /** Calls `write` with the prepared value, after the earlier writes of the task. Without a task, it follows all writes. */
  run<T>(
    thread: string,
    task: string | undefined,
    prepared: Promise<T> | T,
    write: (value: T) => Promise<void>,
  ): Promise<void> {
    const latest = this.threads.get(thread) ?? new Map<string | undefined, Promise<void>>();
    const earlier = task === undefined ? latest.values() : [latest.get(undefined), latest.get(task)];
    const writing: Promise<void> = Promise.allSettled([prepared, ...earlier])
      .then(async () => await write(await prepared))
      .finally(() => {
        if (latest.get(task) === writing) latest.delete(task);
        if (latest.size === 0) this.threads.delete(thread);
      });
    this.threads.set(thread, latest.set(task, writing));
    return writing;
  }

  /** Resolves when the writes that have started have finished, for one thread or for all. */
  async settled(thread?: string): Promise<void> {
    const threads = thread === undefined ? [...this.threads.values()] : [this.threads.get(thread)];
    await Promise.allSettled(threads.flatMap((latest) => [...(latest?.values() ?? [])]));
  }
}
