/** A program often stops a service and its database at the same time, which makes the work in flight fail. */
import { createSystem, defineActor, type System } from 'troupe';
import * as entity from 'troupe/entity';
import * as queue from 'troupe/queue';
import * as saga from 'troupe/saga';
import * as workflow from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { sampleMatrix } from '../matrix.ts';

sampleMatrix();

type Storage = { directory: string };

let work = (_attempt: number): unknown => undefined;
const action = ({ attempt }: { attempt: number }) => work(attempt);
const retry = { attempts: 9, backoff: { min: 1 } };

export const Saga = saga.defineSaga(import.meta, 'Saga', saga.steps<null>().step('work', { action, retry }));
export const Flow = workflow.defineWorkflow(import.meta, 'Flow', (flow, _input: null) =>
  flow.step('work', action, { retry }),
);
export const Jobs = queue.defineQueue<null>(import.meta, 'Jobs', { retry });
export const Other = entity.defineEntity(import.meta, 'Other', { init: () => ({}), on: { touch() {} } });
/** Uses up the time slice of its node, so that the next message waits for the event loop. */
export const Busy = defineActor(import.meta, 'Busy', {
  init: () => ({}),
  on: { block: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5) },
});

const SERVICES = {
  async saga(system: System, storage: Storage) {
    const handle = await saga.start(system, { saga: Saga, storage });
    return { handle, begin: () => handle.begin(null) };
  },
  async workflow(system: System, storage: Storage) {
    const handle = await workflow.start(system, { workflows: [Flow], storage });
    return { handle, begin: () => handle.begin(Flow, null) };
  },
  async queue(system: System, storage: Storage) {
    const handle = await queue.start(system, { queues: [Jobs], storage });
    handle.consume(Jobs, action);
    return { handle, begin: () => handle.enqueue(Jobs, null) };
  },
};

const STOPS: Record<string, (system: System, handle: AsyncDisposable) => PromiseLike<unknown>> = {
  'the handle closes': (_system, handle) => handle[Symbol.asyncDispose](),
  'a drain begins': (system) => system.drain(60_000),
  'the system is disposed of': (system) => system[Symbol.asyncDispose](),
};

describe.each(Object.entries(SERVICES))('a failure in a %s on a busy thread', (_service, start) => {
  it.each(Object.entries(STOPS))('uses no attempt immediately after %s', async (_stop, stop) => {
    const folder = testDirectory();
    const storage = { directory: folder };
    const [started, query, repeated] = [Promise.withResolvers(), Promise.withResolvers(), Promise.withResolvers()];
    {
      await using system = await createSystem({ logLevel: 'fatal' });
      // A service that started earlier takes its turn in the shutdown first.
      await entity.start(system, { entities: [Other], storage: 'memory' });
      const busy = await system.spawn(Busy);
      const { handle, begin } = await start(system, storage);
      work = (attempt) => {
        started.resolve(attempt);
        return query.promise;
      };
      await begin();
      expect(await started.promise).toBe(1);
      await busy.ask.block();
      const stopping = stop(system, handle);
      query.reject(new Error('the database has closed'));
      await stopping;
    }
    work = repeated.resolve;
    await using system = await createSystem({ logLevel: 'fatal' });
    await start(system, storage);
    expect(await repeated.promise).toBe(1);
  });
});
