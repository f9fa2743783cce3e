/** Records a CPU profile of every thread that this thread has started, and of this thread. */

import { startCpuProfile } from 'node:v8';
import type { Worker } from 'node:worker_threads';

/** The text of each `.cpuprofile` file, by the name of its thread. */
export type Profiles = Readonly<Record<string, string>>;

type Recording = readonly [name: string, stop: () => Promise<string | undefined>];

export class Profiler {
  readonly #workers = new Set<Worker>();
  #recordings: Promise<Recording>[] | undefined;

  /** It sees only the threads that start later. */
  constructor() {
    process.on('worker', (worker) => {
      worker.once('exit', () => this.#workers.delete(worker));
      worker.once('online', () => {
        this.#workers.add(worker);
        this.#recordings?.push(record(worker));
      });
    });
  }

  /** Profiles all threads while `work` runs. A thread that exits meanwhile loses its profile. */
  async during<T>(work: () => Promise<T>): Promise<readonly [T, Profiles]> {
    const recordings = (this.#recordings = Array.from(this.#workers, record));
    await Promise.all(recordings);
    const main = startCpuProfile();
    const result = await work();
    this.#recordings = undefined;
    const stopping = (await Promise.all(recordings)).map(([name, stop]) => [name, stop()] as const);
    const profiles = new Map([['main', main.stop()]]);
    for (const [name, stopped] of stopping) {
      const profile = await stopped;
      let unique = name;
      for (let count = 2; profiles.has(unique); count++) unique = `${name}-${count}`;
      if (profile !== undefined) profiles.set(unique, profile);
    }
    const sorted = [...profiles].sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));
    return [result, Object.fromEntries(sorted)];
  }
}

async function record(worker: Worker): Promise<Recording> {
  const name = worker.threadName || 'thread';
  // A request to a thread that is exiting may never be answered.
  const exited = new Promise<undefined>((resolve) => worker.once('exit', () => resolve(undefined)));
  const unlessExited = <T>(request: Promise<T>): Promise<T | undefined> =>
    Promise.race([request.catch(() => undefined), exited]);
  const handle = await unlessExited(worker.startCpuProfile());
  return [name, async () => handle && (await unlessExited(handle.stop()))];
}
