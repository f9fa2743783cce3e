/** The pool's decisions, on imitation threads that cost nothing to start. */
import { EventEmitter } from 'node:events';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { loggerOf } from '@troupe/actors';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { PiscinaPool } from './compute-pool.ts';
import { PoolLink } from './pool-link.ts';
import type { ComputePoolOptions } from './pool-options.ts';
import type { ThreadReply, ThreadRequest } from './thread-request.ts';

/** What the threads do. A thread exits if one of these throws. */
interface Behaviour {
  start?(): unknown;
  /** Returns whether the import succeeds. */
  import?(url: string): boolean | Promise<boolean>;
  run?(id: number): Promise<Uint8Array>;
}

const IMPORT_ERROR = 255;

function poolOf(compute: ComputePoolOptions, behaviour: Behaviour = {}) {
  const counts = { started: 0, alive: 0, requests: 0, runs: 0 };
  class Thread extends EventEmitter {
    readonly threads = [new EventEmitter()];
    private link!: PoolLink;

    async run(request: ThreadRequest): Promise<ThreadReply> {
      counts.requests++;
      if (request.op === 'start') {
        counts.started++;
        counts.alive++;
        this.link = new PoolLink(request);
        await behaviour.start?.();
        return void this.runTasks().catch((error) => this.emit('error', error));
      }
      this.link.state.takeImport();
      const isLoaded = (await behaviour.import?.(request.url)) ?? true;
      return isLoaded ? (this.link.addModule(request) as undefined) : { bytes: Uint8Array.of(IMPORT_ERROR), moved: [] };
    }

    private async runTasks(): Promise<never> {
      const { link } = this;
      for (;;) {
        if (link.doorbell.fallAsleep(link.isIdle)) await link.doorbell.waitAsync();
        await setImmediate();
        if (!link.claim()) continue;
        counts.runs++;
        const input = Uint8Array.from(link.task.input.subarray(0, link.task.inputLength));
        const bytes = (await behaviour.run?.(input[0]!)) ?? input;
        link.recordEnd();
        link.writeOutcome({ bytes, moved: [] });
        link.publish();
      }
    }

    async destroy(): Promise<void> {
      await setImmediate();
      counts.alive--;
      this.threads[0]!.emit('exit', 1);
    }
  }
  const log = loggerOf(() => () => {});
  const pool = new PiscinaPool(4, { compute }, log, async () => ({ Piscina: Thread as never }));
  onTestFinished(() => pool.close());
  const cancels = new Map<number, () => void>();
  /** Resolves with the last byte of the result, the code of the error, or 'cancelled'. */
  const submit = (id: number, url = 'a', size = 1): Promise<unknown> =>
    new Promise((resolve) => {
      const cancel = pool.start(
        { url, name: 'task', bytes: new Uint8Array(size).fill(id), moved: [] },
        { resolve: ({ bytes }) => resolve(bytes.at(-1)), reject: (error) => resolve((error as { code: string }).code) },
      );
      cancels.set(id, () => {
        resolve('cancelled');
        cancel();
      });
    });
  return { pool, counts, submit, cancel: (id: number) => cancels.get(id)?.() };
}

const range = (length: number): number[] => Array.from({ length }, (_, id) => id);
const never = (): Promise<never> => new Promise(() => {});
function exit(): never {
  throw new Error('exited');
}

it.each([1, 1_200, 20_000])('sends quick tasks of %i bytes without a message for each', async (size) => {
  const { submit, counts } = poolOf({ threads: 2 });
  expect(await Promise.all(range(250).map((id) => submit(id, 'a', size)))).toEqual(range(250));
  expect(counts.requests).toBeLessThan(60);
});

it('keeps the borrowed input of each task until it runs', async () => {
  const { pool } = poolOf({ threads: 2 });
  const lent = new Uint8Array(70_000);
  const inputOf = (id: number): Uint8Array => lent.fill(id).subarray(0, 1 + ((id * 7_919) % 2 ** (id % 17)));
  const echo = (id: number): Promise<boolean> =>
    new Promise((resolve, reject) => {
      const order = { url: 'a', name: 'task', bytes: inputOf(id), moved: [], isBorrowed: true };
      pool.start(order, { resolve: ({ bytes }) => resolve(Buffer.compare(bytes, inputOf(id)) === 0), reject });
    });
  const callers = range(10).map(async (caller) => {
    for (const round of range(25)) expect(await echo(10 * round + caller)).toBe(true);
  });
  await Promise.all(callers);
});

it('does not keep other tasks behind one that never ends', async () => {
  const { submit } = poolOf({ threads: 2 }, { run: async (id) => (id === 100 ? await never() : Uint8Array.of(id)) });
  const results = range(250).map((id) => submit(id));
  expect(await Promise.all(results.toSpliced(100, 1))).toEqual(range(250).toSpliced(100, 1));
});

it('runs each task at most once, and fails only those that exit or are cancelled', async () => {
  const kind = fc.oneof(
    { weight: 8, arbitrary: fc.constant('quick') },
    fc.constantFrom('large', 'exits', 'cancels itself', 'cancels next', 'of another module'),
  );
  const kinds = fc.array(kind, { maxLength: 80, size: 'max' });
  const property = fc.property(fc.integer({ min: 1, max: 3 }), fc.boolean(), kinds, async (threads, warm, kinds) => {
    const started: number[] = [];
    const { pool, submit, cancel, counts } = poolOf(warm ? { threads, threadsMin: threads } : { threads }, {
      async run(id) {
        started.push(id);
        if (kinds[id] === 'cancels itself') cancel(id);
        if (kinds[id] === 'cancels next') cancel(id + 1);
        await setImmediate();
        if (kinds[id] === 'exits') exit();
        return new Uint8Array(kinds[id] === 'large' ? 1_000_000 : 1).fill(id);
      },
    });
    const outcomes = await Promise.all(kinds.map((each, id) => submit(id, each === 'of another module' ? 'b' : 'a')));
    outcomes.forEach((outcome, id) => {
      if (outcome === 'cancelled')
        expect(kinds[id] === 'cancels itself' || kinds[id - 1] === 'cancels next').toBe(true);
      else expect(outcome).toBe(kinds[id] === 'exits' ? 'TROUPE_COMPUTE_LOST' : id);
    });
    expect(new Set(started).size).toBe(started.length);
    expect(pool.counters()).toMatchObject({ tasksWaiting: 0, tasksRunning: 0 });
    await pool.close();
    expect([pool.counters().tasksEnded, counts.alive]).toEqual([started.length, 0]);
  });
  await fc.assert(property, { numRuns: 40 });
});

it('finishes tasks that each wait for the one before', async () => {
  const done = range(100).map(() => Promise.withResolvers<void>());
  const run = async (id: number): Promise<Uint8Array> => {
    if (id === 0) await setTimeout(50);
    await done[id - 1]?.promise;
    done[id]?.resolve();
    return Uint8Array.of(id);
  };
  const { submit } = poolOf({ threads: 2 }, { run });
  // Both threads are running, and the pool expects quick tasks.
  await Promise.all(range(256).map(() => submit(200)));
  expect(await Promise.all(range(100).map((id) => submit(id)))).toEqual(range(100));
});

it('continues after every waiting task was cancelled', async () => {
  const { submit, cancel, counts } = poolOf({ threads: 1 });
  await submit(0);
  const cancelled = submit(1);
  cancel(1);
  await setImmediate();
  expect([await cancelled, await submit(2), counts.runs]).toEqual(['cancelled', 2, 2]);
});

it.each(['start', 'import'] as const)('gives a task to a ready thread while another is in its %s', async (phase) => {
  let calls = 0;
  const { submit, counts } = poolOf({ threads: 2, threadsMin: 1 }, { [phase]: () => (calls++ === 0 ? true : never()) });
  await submit(0);
  for (let round = 0; calls < 2 || round < 3; round++)
    expect(await Promise.all([submit(1), submit(2), submit(3)])).toEqual([1, 2, 3]);
  expect(counts.started).toBe(2);
});

it('runs the tasks of one module during the import of another', async () => {
  const { submit } = poolOf({ threads: 2 }, { import: (url) => url === 'a' || never() });
  void submit(0, 'slow');
  expect(await submit(1)).toBe(1);
});

it.each([
  ['throws', () => false, IMPORT_ERROR],
  ['exits', exit, 'TROUPE_COMPUTE_LOST'],
])('pauses between imports of a module that always %s, and runs other modules', async (_, fault, outcome) => {
  let isBroken = true;
  const { submit, counts } = poolOf(
    { threads: 1, threadsMin: 1 },
    { import: (url) => url === 'a' || !isBroken || fault() },
  );
  for (const id of range(100)) expect(await Promise.all([submit(id, 'broken'), submit(id)])).toEqual([outcome, id]);
  expect(counts.started).toBeLessThan(12);
  isBroken = false;
  await expect.poll(() => submit(7, 'broken'), { timeout: 60_000 }).toBe(7);
});

it('fails no task for an import while another thread has the module', async () => {
  let imports = 0;
  const { submit } = poolOf({ threads: 3 }, { import: () => imports++ === 0 });
  expect(await Promise.all(range(50).map((id) => submit(id)))).toEqual(range(50));
});

it('rejects tasks while no thread can start, and restores its minimum afterwards', async () => {
  let isBroken = true;
  const { submit, counts } = poolOf({ threads: 2, threadsMin: 2 }, { start: () => isBroken && exit() });
  expect(await Promise.all([submit(0), submit(1, 'b')])).toEqual(['TROUPE_COMPUTE_LOST', 'TROUPE_COMPUTE_LOST']);
  await setTimeout(100);
  expect(counts.started).toBeLessThan(12);
  isBroken = false;
  await expect.poll(() => counts.alive, { timeout: 60_000 }).toBe(2);
  expect(await submit(2)).toBe(2);
});

it.each(range(6))('leaves no thread and no open call if it is closed after %i turns', async (turns) => {
  const { pool, submit, counts } = poolOf({ threads: 3, threadsMin: 2 }, { run: never });
  const outcomes = range(5).map((id) => submit(id));
  for (const _ of range(turns)) await setImmediate();
  await pool.close();
  expect(await Promise.all(outcomes)).toEqual(Array(5).fill('TROUPE_STOPPED'));
  await setTimeout(10);
  expect(counts.alive).toBe(0);
});
