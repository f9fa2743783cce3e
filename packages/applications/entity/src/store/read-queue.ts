/** Combines concurrent reads of a database into batches, and limits those in flight, so that saves find a free connection. */

import { setImmediate } from 'node:timers';

interface Waiting<Request, Result> extends PromiseWithResolvers<Result> {
  readonly request: Request;
}

export class ReadQueue {
  /** Each kind of read has at most one entry, so a long backlog of one kind does not hold up the others. */
  private readonly ready = new Set<() => Promise<void>>();
  private idle: number;

  constructor(concurrency: number) {
    this.idle = concurrency;
  }

  /** Runs a read that cannot be combined with others. */
  single<Result>(read: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => this.schedule(() => read().then(resolve, reject)));
  }

  /**
   * Returns a function that adds a request to the next batch.
   *
   * @param read Resolves with the results of the first requests, at least one. The others start the next batch.
   */
  batched<Request, Result>(
    sizeMax: number,
    read: (requests: readonly Request[]) => Promise<readonly Result[]>,
  ): (request: Request) => Promise<Result> {
    const waiting: Waiting<Request, Result>[] = [];
    const run = async (): Promise<void> => {
      const batch = waiting.splice(0, sizeMax);
      if (waiting.length > 0) this.schedule(run);
      try {
        const results = await read(batch.map(({ request }) => request));
        for (const [index, result] of results.entries()) batch[index]?.resolve(result);
        if (waiting.unshift(...batch.slice(results.length)) > 0) this.schedule(run);
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    };
    return (request) => {
      const { promise, resolve, reject } = Promise.withResolvers<Result>();
      waiting.push({ request, promise, resolve, reject });
      this.schedule(run);
      return promise;
    };
  }

  private schedule(run: () => Promise<void>): void {
    if (this.ready.has(run)) return;
    this.ready.add(run);
    // Let the other reads of this turn join the batch.
    setImmediate(() => void this.work());
  }

  private async work(): Promise<void> {
    if (this.idle === 0) return;
    this.idle--;
    for (const run of this.ready) {
      this.ready.delete(run);
      await run();
    }
    this.idle++;
  }
}
