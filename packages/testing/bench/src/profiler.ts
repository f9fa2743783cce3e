/**
 * Records a CPU profile of this thread and of every other thread of the process. It uses the inspector protocol, because
 * `startCpuProfile` returns JSON in which V8 has not escaped the names of functions and files.
 */

import { type NodeWorker, Session } from 'node:inspector/promises';

/** The text of each `.cpuprofile` file, by the name of its thread. */
export type Profiles = Readonly<Record<string, string>>;

/** Profiles all threads while `work` runs, including those that start meanwhile. A thread that exits loses its profile. */
export async function profiled<T>(work: () => Promise<T>): Promise<readonly [T, Profiles]> {
  const session = new Session();
  const workers = new Map<string, WorkerProfiler>();
  const starting: Promise<unknown>[] = [];
  session.on('NodeWorker.attachedToWorker', ({ params }) => {
    const worker = new WorkerProfiler(session, params);
    // A thread's answer interrupts this thread between any two statements, so its receiver must be known first.
    workers.set(params.sessionId, worker);
    starting.push(worker.start());
  });
  session.on('NodeWorker.receivedMessageFromWorker', ({ params }) => {
    workers.get(params.sessionId)?.onMessage(params.message);
  });
  session.on('NodeWorker.detachedFromWorker', ({ params }) => {
    workers.get(params.sessionId)?.onExit();
    workers.delete(params.sessionId);
  });
  session.connect();
  try {
    await session.post('NodeWorker.enable', { waitForDebuggerOnStart: false });
    await Promise.all(starting);
    await session.post('Profiler.enable');
    await session.post('Profiler.start');
    const result = await work();
    const stopping = Array.from(workers.values(), (worker) => [worker.name, worker.stop()] as const);
    const profiles = new Map([['main', JSON.stringify((await session.post('Profiler.stop')).profile)]]);
    for (const [name, stopped] of stopping) {
      const profile = await stopped;
      let unique = name;
      for (let count = 2; profiles.has(unique); count++) unique = `${name}-${count}`;
      if (profile !== undefined) profiles.set(unique, JSON.stringify(profile));
    }
    const sorted = [...profiles].sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));
    return [result, Object.fromEntries(sorted)];
  } finally {
    session.disconnect();
  }
}

/** The result of a request, or undefined if it failed or the thread has exited. */
type Answer = { readonly profile?: object } | undefined;

/** Profiles one worker thread, through the session of the main thread. */
class WorkerProfiler {
  readonly name: string;
  readonly #session: Session;
  readonly #sessionId: string;
  /** The requests so far. The id of each is its index. */
  readonly #requests: ((answer: Answer) => void)[] = [];
  #hasExited = false;

  constructor(session: Session, { sessionId, workerInfo }: NodeWorker.AttachedToWorkerEventDataType) {
    this.#session = session;
    this.#sessionId = sessionId;
    this.name = workerInfo.title.replace(/^\[worker \d+\] ?/, '') || 'thread';
  }

  start(): Promise<unknown> {
    return Promise.all([this.#request('Profiler.enable'), this.#request('Profiler.start')]);
  }

  async stop(): Promise<object | undefined> {
    return (await this.#request('Profiler.stop'))?.profile;
  }

  onMessage(message: string): void {
    const { id, result } = JSON.parse(message) as { readonly id: number; readonly result: Answer };
    this.#requests[id]?.(result);
  }

  onExit(): void {
    this.#hasExited = true;
    for (const resolve of this.#requests) resolve(undefined);
  }

  #request(method: string): Promise<Answer> {
    return new Promise((resolve) => {
      const message = JSON.stringify({ id: this.#requests.push(resolve) - 1, method });
      if (this.#hasExited) return resolve(undefined);
      this.#session
        .post('NodeWorker.sendMessageToWorker', { sessionId: this.#sessionId, message })
        .catch(() => resolve(undefined));
    });
  }
}
