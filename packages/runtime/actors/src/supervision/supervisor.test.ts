import { beforeEach, describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { SystemEvent } from '../observers/events.ts';
import type { Ref } from '../send/ref.ts';
import { type TestSystem, testSystem } from '../testkit/index.ts';
import type { ChildOptions, SupervisionOptions } from './policy.ts';

/** A log of what the workers did. They all run in this thread. */
let journal: string[] = [];
/** By worker: how many more starts will fail. */
let failingStarts = new Map<string, number>();
let onFailedStart = (): void => {};
/** The error codes of rejected spawns. */
let refusals: string[] = [];
/** By worker: a promise that its `stopped` hook and its `work` handler wait for. */
let tidying = new Map<string, Promise<void>>();

beforeEach(() => {
  journal = [];
  failingStarts = new Map();
  onFailedStart = () => {};
  refusals = [];
  tidying = new Map();
});

const Worker = defineActor(import.meta, 'Worker', {
  init: (id: string) => {
    const left = failingStarts.get(id) ?? 0;
    if (left > 0) {
      failingStarts.set(id, left - 1);
      onFailedStart();
      journal.push(`${id} fails to start`);
      throw new Error(`${id} can't start`);
    }
    journal.push(`${id} starts`);
    return { id, served: 0 };
  },
  hooks: {
    stopped({ id }, reason) {
      journal.push(`${id} stops: ${reason.kind}`);
      return tidying.get(id);
    },
  },
  on: {
    serve: (state) => ++state.served,
    crash({ id }) {
      throw new Error(`${id} crashed`);
    },
    end: (_state, _none: undefined, ctx) => ctx.stop(),
    /** Never finishes, even when the actor is told to stop. */
    async hang() {
      await new Promise(() => {});
    },
    work: ({ id }) => tidying.get(id),
    link: (_state, other: Ref<unknown>, ctx) => ctx.link(other),
  },
  signals: { exit: ({ id }, { reason }) => void journal.push(`${id} hears of an exit: ${reason.kind}`) },
});
type WorkerRef = Ref<{
  serve(): number;
  crash(): never;
  end(): void;
  hang(): void;
  work(): void;
  link(other: Ref<unknown>): void;
}>;

const supervisor = (name: string, supervision?: SupervisionOptions) =>
  defineActor(import.meta, name, {
    init: (id: string) => ({ id }),
    ...(supervision === undefined ? {} : { supervision }),
    hooks: { stopped: ({ id }, reason) => void journal.push(`${id} stops: ${reason.kind}`) },
    signals: { down: (_state, { reason }) => void journal.push(`down: ${reason.kind}`) },
    on: {
      async start(_state, child: { id: string; options?: ChildOptions }, ctx) {
        const ref = await ctx.spawn(Worker, child.id, child.options);
        return ref as unknown as WorkerRef;
      },
      /** Starts a spawn and fails without awaiting it. */
      startAndFail(_state, id: string, ctx) {
        ctx.spawn(Worker, id).catch(({ code }) => refusals.push(code));
        throw new Error('failed on purpose');
      },
      watch: (_state, child: WorkerRef, ctx) => ctx.monitor(child),
      children: (_state, _none: undefined, ctx) => ctx.children().length,
    },
  });

const OneForOne = supervisor('OneForOne', { intensity: 5 });
const OneForAll = supervisor('OneForAll', { strategy: 'one-for-all', intensity: 5 });
const RestForOne = supervisor('RestForOne', { strategy: 'rest-for-one', intensity: 5 });
const Strict = supervisor('Strict', { intensity: 2, period: 1_000 });
const Default = supervisor('Default');
const AnySignificant = supervisor('AnySignificant', { autoShutdown: 'any-significant', intensity: 5 });
const AllSignificant = supervisor('AllSignificant', { autoShutdown: 'all-significant', intensity: 5 });

/** Creates a system with a supervisor and children with these ids. Children are permanent by default. */
async function family(
  definition: typeof OneForOne,
  children: Record<string, ChildOptions>,
  own: ChildOptions = { restart: 'temporary' },
) {
  const system = testSystem();
  const events: SystemEvent[] = [];
  system.onEvent((event) => events.push(event));
  const top = await system.spawn(definition, 'top', own);
  const refs: Record<string, WorkerRef> = {};
  for (const [id, options] of Object.entries(children))
    refs[id] = await top.ask.start({ id, options: { restart: 'permanent', ...options } });
  await system.settle();
  journal.length = 0;
  const worker = (id: string): WorkerRef => refs[id] as WorkerRef;
  return { system, top, events, worker, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}

async function during(system: TestSystem, time: number): Promise<string[]> {
  journal.length = 0;
  await system.advance(time);
  return [...journal];
}

async function after(system: TestSystem, act: () => void): Promise<string[]> {
  journal.length = 0;
  act();
  await system.settle();
  return [...journal];
}

describe('restart strategies', () => {
  it('one-for-one restarts only the failed child', async () => {
    await using tree = await family(OneForOne, { a: {}, b: {}, c: {} });
    expect(await after(tree.system, () => tree.worker('b').tell.crash())).toEqual(['b stops: error', 'b starts']);
  });

  it('one-for-all stops the others in reverse start order, and starts all in start order', async () => {
    await using tree = await family(OneForAll, { a: {}, b: {}, c: {} });
    expect(await after(tree.system, () => tree.worker('b').tell.crash())).toEqual([
      'b stops: error',
      'c stops: shutdown',
      'a stops: shutdown',
      'a starts',
      'b starts',
      'c starts',
    ]);
  });

  it('rest-for-one restarts the failed child and those started after it', async () => {
    await using tree = await family(RestForOne, { a: {}, b: {}, c: {}, d: {} });
    expect(await after(tree.system, () => tree.worker('b').tell.crash())).toEqual([
      'b stops: error',
      'd stops: shutdown',
      'c stops: shutdown',
      'b starts',
      'c starts',
      'd starts',
    ]);
  });

  it('a temporary sibling that a group strategy stops is not restarted', async () => {
    await using tree = await family(OneForAll, { a: {}, t: { restart: 'temporary' }, c: {} });
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toEqual([
      'a stops: error',
      'c stops: shutdown',
      't stops: shutdown',
      'a starts',
      'c starts',
    ]);
    expect(await tree.top.ask.children()).toBe(2);
  });

  it('a sibling that is still stopping by itself is waited for before it is restarted', async () => {
    for (const definition of [OneForAll, RestForOne]) {
      await using tree = await family(definition, { a: {}, b: {} });
      const { promise, resolve } = Promise.withResolvers<void>();
      tidying.set('b', promise);
      await after(tree.system, () => tree.worker('b').tell.crash());
      expect(await after(tree.system, () => tree.worker('a').tell.crash())).toEqual(['a stops: error']);
      expect(await after(tree.system, resolve)).toEqual(['a starts', 'b starts']);
      expect(await tree.worker('b').ask.serve()).toBe(1);
    }
  });

  it('two children of a group that fail together never have two incarnations running at once', async () => {
    await using tree = await family(OneForAll, { a: {}, b: {} });
    const said = await after(tree.system, () => {
      tree.worker('a').tell.crash();
      tree.worker('b').tell.crash();
    });
    const alive = new Map<string, number>([
      ['a', 1],
      ['b', 1],
    ]);
    for (const line of said) {
      const id = line.slice(0, 1);
      alive.set(id, (alive.get(id) ?? 0) + (line.includes('starts') ? 1 : -1));
      expect(alive.get(id), said.join(', ')).toBeOneOf([0, 1]);
    }
    expect([...alive.values()]).toEqual([1, 1]);
  });
});

describe('restart types', () => {
  const restarts = async (restart: ChildOptions['restart'], how: 'crash' | 'end'): Promise<boolean> => {
    await using tree = await family(OneForOne, { a: { restart } as ChildOptions });
    return (await after(tree.system, () => tree.worker('a').tell[how]())).includes('a starts');
  };

  it('a permanent child is always restarted', async () => {
    expect([await restarts('permanent', 'crash'), await restarts('permanent', 'end')]).toEqual([true, true]);
  });

  it('a transient child is restarted only if it ends abnormally', async () => {
    expect([await restarts('transient', 'crash'), await restarts('transient', 'end')]).toEqual([true, false]);
  });

  it('a temporary child is never restarted', async () => {
    expect([await restarts('temporary', 'crash'), await restarts('temporary', 'end')]).toEqual([false, false]);
  });

  it('a restarted child has a fresh state, the same ref and its queued messages', async () => {
    await using tree = await family(OneForOne, { a: {} });
    const a = tree.worker('a');
    expect(await a.ask.serve()).toBe(1);
    a.tell.crash();
    const answers = [a.ask.serve(), a.ask.serve()];
    expect(await Promise.all(answers)).toEqual([1, 2]);
  });

  it('a child without options is transient', async () => {
    await using system = testSystem();
    const top = await system.spawn(OneForOne, 'top');
    const a = await top.ask.start({ id: 'a' });
    a.tell.end();
    await system.settle();
    expect(await top.ask.children()).toBe(0);
  });
});

describe('restart intensity', () => {
  it('is exceeded by one restart too many, which stops the children in reverse order and then the supervisor', async () => {
    await using tree = await family(Strict, { a: {}, b: {} });
    for (let n = 0; n < 2; n++) await after(tree.system, () => tree.worker('a').tell.crash());
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toEqual([
      'a stops: error',
      'b stops: shutdown',
      'top stops: error',
    ]);
    const failure = tree.events.findLast((event) => event.type === 'failed');
    expect(failure).toMatchObject({
      in: 'supervision',
      error: {
        code: 'TROUPE_RESTART_INTENSITY',
        data: { restarts: 3, intensity: 2, period: 1_000 },
        cause: new Error('a crashed'),
      },
    });
  });

  it('counts only restarts within the period', async () => {
    await using tree = await family(Strict, { a: {} });
    for (let n = 0; n < 10; n++) {
      expect(await after(tree.system, () => tree.worker('a').tell.crash())).toContain('a starts');
      await tree.system.advance(501);
    }
  });

  it('is by default 1 restart in 5 seconds', async () => {
    await using tree = await family(Default, { a: {} });
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toContain('a starts');
    await tree.system.advance(5_001);
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toContain('a starts');
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toContain('top stops: error');
  });

  it('counts restarts of all children together', async () => {
    await using tree = await family(Strict, { a: {}, b: {}, c: {} });
    for (const id of ['a', 'b']) await after(tree.system, () => tree.worker(id).tell.crash());
    expect(await after(tree.system, () => tree.worker('c').tell.crash())).toContain('top stops: error');
  });

  it('counts one restart for a group, however many children it has', async () => {
    await using tree = await family(supervisorOfGroup, { a: {}, b: {}, c: {}, d: {} });
    for (let n = 0; n < 2; n++)
      expect(await after(tree.system, () => tree.worker('a').tell.crash())).toContain('d starts');
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toContain('top stops: error');
  });

  it('escalates to the next supervisor, which restarts it with a count of zero', async () => {
    await using tree = await family(Strict, {}, { restart: 'permanent' });
    for (let life = 0; life < 3; life++) {
      const a = await tree.top.ask.start({ id: 'a', options: { restart: 'permanent' } });
      await after(tree.system, () => a.tell.crash());
      expect(await after(tree.system, () => a.tell.crash())).toContain('a starts');
      expect(await after(tree.system, () => a.tell.crash())).toContain('top stops: error');
      expect(await tree.top.ask.children()).toBe(0);
    }
  });

  it('stops the system with the reason if the root exceeds it', async () => {
    const system = testSystem({ supervision: { intensity: 1 } });
    const worker = await system.spawn(Worker, 'a', { restart: 'permanent' });
    worker.tell.crash();
    worker.tell.crash();
    const reason = await system.whenEnded;
    expect(reason).toMatchObject({ kind: 'error', error: { code: 'TROUPE_RESTART_INTENSITY' } });
    await expect(system.spawn(Worker, 'b')).rejects.toMatchObject({ code: 'TROUPE_STOPPED' });
    await system[Symbol.asyncDispose]();
  });
});

describe('a system whose significant actor stops', () => {
  it('stops in order and logs no failure', async () => {
    const system = testSystem({ supervision: { autoShutdown: 'any-significant' } });
    const worker = await system.spawn(Worker, 'a', { significant: true });
    worker.tell.end();
    expect(await system.whenEnded).toEqual({ kind: 'shutdown' });
    await system[Symbol.asyncDispose]();
    expect(system.logs.map(({ level, text }) => [level, text])).toEqual([
      ['info', 'stopping the system: a significant actor has stopped'],
    ]);
  });
});

const supervisorOfGroup = supervisor('Group', { strategy: 'one-for-all', intensity: 2, period: 1_000 });

describe('starting', () => {
  it('follows spawn order, and stopping follows the reverse order with the supervisor last', async () => {
    await using tree = await family(OneForOne, { a: {}, b: {}, c: {} });
    expect(
      await after(tree.system, () => {
        void tree.system.stop(tree.top);
      }),
    ).toEqual(['c stops: shutdown', 'b stops: shutdown', 'a stops: shutdown', 'top stops: shutdown']);
  });

  it('rejects the spawn and leaves no child if the first start fails', async () => {
    failingStarts.set('bad', 1);
    await using tree = await family(OneForOne, { a: {} });
    await expect(tree.top.ask.start({ id: 'bad' })).rejects.toMatchObject({
      code: 'TROUPE_INIT_FAILED',
      cause: new Error("bad can't start"),
    });
    expect(await tree.system.spawn(Worker, 'good')).toBeDefined();
  });

  it('is retried, and counts against the intensity, if it fails on a restart', async () => {
    await using tree = await family(OneForOne, { a: {} });
    failingStarts.set('a', 3);
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toEqual([
      'a stops: error',
      'a fails to start',
      'a fails to start',
      'a fails to start',
      'a starts',
    ]);
    failingStarts.set('a', 100);
    expect(await after(tree.system, () => tree.worker('a').tell.crash())).toContain('top stops: error');
  });

  it('reports every failed restart with its reason, since backoff may keep it below the intensity forever', async () => {
    await using tree = await family(OneForOne, { a: { backoff: { min: 10_000, jitter: 0 } } });
    failingStarts.set('a', 100);
    await after(tree.system, () => tree.worker('a').tell.crash());
    await tree.system.advance(30_000);
    const failures = tree.events.filter((event) => event.type === 'failed');
    expect(failures.map((event) => event.in)).toEqual(['crash', 'restart', 'restart']);
    expect(failures.at(-1)?.actor).toBe(tree.worker('a'));
    expect(failures.at(-1)?.error).toMatchObject({ code: 'TROUPE_INIT_FAILED', cause: new Error("a can't start") });
    expect(tree.system.logs.filter(({ text }) => text === 'an actor failed')).toHaveLength(3);
  });

  it('stops the started siblings and restarts the group if it fails partway through', async () => {
    await using tree = await family(OneForAll, { a: {}, b: {}, c: {} });
    failingStarts.set('b', 1);
    expect(await after(tree.system, () => tree.worker('c').tell.crash())).toEqual([
      'c stops: error',
      'b stops: shutdown',
      'a stops: shutdown',
      'a starts',
      'b fails to start',
      'a stops: shutdown',
      'a starts',
      'b starts',
      'c starts',
    ]);
  });
});

describe('stopping', () => {
  it('a child explicitly is final, even for a permanent child', async () => {
    await using tree = await family(OneForOne, { a: {}, b: {} });
    expect(
      await after(tree.system, () => {
        void tree.system.stop(tree.worker('a'));
      }),
    ).toEqual(['a stops: shutdown']);
    expect(await tree.top.ask.children()).toBe(1);
  });

  it('a child explicitly does not stop its siblings under any strategy', async () => {
    await using tree = await family(OneForAll, { a: {}, b: {} });
    expect(
      await after(tree.system, () => {
        void tree.system.stop(tree.worker('a'));
      }),
    ).toEqual(['a stops: shutdown']);
  });

  it('a child whose handler exceeds the shutdown time twice kills it, and notifies its monitors', async () => {
    await using tree = await family(OneForOne, { a: { shutdown: 300 } });
    tree.top.tell.watch(tree.worker('a'));
    tree.worker('a').tell.hang();
    await tree.system.settle();
    const stopping = tree.system.stop(tree.worker('a')).catch(({ code }) => code);
    await tree.system.advance(599);
    expect(journal).toEqual([]);
    await tree.system.advance(1);
    expect(await stopping).toBe('TROUPE_MESSAGES_DISCARDED');
    await tree.system.settle();
    expect(journal).toEqual(['down: killed']);
    expect(tree.events.map((event) => event.type)).toContain('revoked');
  });

  it('a child allows one shutdown time for its earlier messages and one for its cleanup, and then kills it', async () => {
    await using tree = await family(OneForOne, { a: { shutdown: 100 } });
    const { promise, resolve } = Promise.withResolvers<void>();
    tidying.set('a', promise);
    tree.top.tell.watch(tree.worker('a'));
    tree.worker('a').tell.work();
    await tree.system.settle();
    const stopping = tree.system.stop(tree.worker('a'));
    await tree.system.advance(90);
    tidying.set('a', new Promise(() => {}));
    resolve();
    await tree.system.advance(99);
    expect(journal).toEqual(['a stops: shutdown']);
    await tree.system.advance(1);
    await stopping;
    await tree.system.settle();
    expect(journal).toEqual(['a stops: shutdown', 'down: killed']);
  });

  it('a child that is already ending, alone or with its group, does not restart it first', async () => {
    for (const failing of ['a', 'b']) {
      await using tree = await family(failing === 'a' ? OneForOne : OneForAll, { a: {}, b: {} });
      const { promise, resolve } = Promise.withResolvers<void>();
      tidying.set('a', promise);
      await after(tree.system, () => tree.worker(failing).tell.crash());
      const stopping = tree.system.stop(tree.worker('a'));
      expect(await after(tree.system, resolve)).toEqual(failing === 'a' ? [] : ['b starts']);
      await stopping;
      expect(await tree.top.ask.children()).toBe(1);
    }
  });

  it("a child whose shutdown is 'kill' ends it immediately, without cleanup", async () => {
    await using tree = await family(OneForOne, { a: { shutdown: 'kill' } });
    tree.top.tell.watch(tree.worker('a'));
    await tree.system.settle();
    expect(
      await after(tree.system, () => {
        void tree.system.stop(tree.worker('a'));
      }),
    ).toEqual(['down: killed']);
  });

  it("an idle child whose shutdown is 'kill' also reports it as killed", async () => {
    await using tree = await family(OneForOne, {});
    const napper = await tree.system.spawn(Napper, undefined, { shutdown: 'kill' });
    await tree.system.stop(napper);
    expect(tree.events.at(-1)).toMatchObject({ type: 'stopped', reason: { kind: 'killed' } });
  });

  it("a child whose shutdown is 'kill' runs its cleanup if the stop was not requested", async () => {
    const options = { restart: 'transient', significant: true } as const;
    await using tree = await family(AnySignificant, { s: options }, { restart: 'temporary', shutdown: 'kill' });
    expect(await after(tree.system, () => tree.worker('s').tell.end())).toEqual([
      's stops: normal',
      'top stops: shutdown',
    ]);
  });

  it("waits without a limit for a child whose shutdown is 'infinity'", async () => {
    await using tree = await family(OneForOne, {});
    const napper = await tree.system.spawn(Napper, undefined, { shutdown: 'infinity' });
    napper.tell.nap();
    await tree.system.settle();
    let isStopped = false;
    const stopping = tree.system.stop(napper).then(() => {
      isStopped = true;
    });
    await tree.system.advance(1e9);
    expect(isStopped).toBe(false);
    release();
    await stopping;
    expect(isStopped).toBe(true);
  });

  it('a supervisor takes at most its own shutdown time and the sum of its children’s', async () => {
    await using tree = await family(OneForOne, { a: { shutdown: 100 }, b: { shutdown: 200 }, c: { shutdown: 'kill' } });
    for (const id of ['a', 'b', 'c']) tree.worker(id).tell.hang();
    await tree.system.settle();
    const start = tree.system.now;
    let end = 0;
    const stopping = tree.system.stop(tree.top).catch(({ data }) => {
      end = tree.system.now;
      return data;
    });
    await tree.system.advance(10_000);
    expect(await stopping).toEqual({ count: 2, actors: ['b', 'a'].map((id) => `${tree.worker(id)}`) });
    expect(end - start).toBe(5_300);
  });
});

describe('draining the system', () => {
  it('takes at most its timeout for queued messages and again for stopping, however many actors hang', async () => {
    const system = testSystem();
    const tidy = await system.spawn(Worker, 'tidy', { shutdown: 'infinity' });
    for (let n = 0; n < 10; n++) (await system.spawn(Worker, `${n}`, { shutdown: 200 })).tell.hang();
    tidying.set('tidy', new Promise(() => {}));
    const start = system.now;
    await system.drain(100);
    expect(system.now - start).toBe(200);
    expect(await system.whenEnded).toEqual({ kind: 'shutdown' });
    expect(journal.filter((line) => line.includes('stops'))).toEqual(['tidy stops: shutdown']);
    await expect(tidy.ask.serve()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
  });
});

/** Its handler finishes only when the test releases it. */
const Napper = defineActor(import.meta, 'Napper', {
  init: () => ({}),
  on: {
    nap: () =>
      new Promise<void>((resolve) => {
        release = resolve;
      }),
  },
});
let release: () => void = () => {};

describe('automatic shutdown', () => {
  const significant: ChildOptions = { restart: 'transient', significant: true };

  it('any-significant: when one significant child stops, the others stop and then the supervisor', async () => {
    await using tree = await family(AnySignificant, { a: {}, s: significant, t: significant });
    expect(await after(tree.system, () => tree.worker('s').tell.end())).toEqual([
      's stops: normal',
      't stops: shutdown',
      'a stops: shutdown',
      'top stops: shutdown',
    ]);
  });

  it('all-significant: the supervisor stops only when the last significant child does', async () => {
    await using tree = await family(AllSignificant, { a: {}, s: significant, t: significant });
    expect(await after(tree.system, () => tree.worker('s').tell.end())).toEqual(['s stops: normal']);
    expect(await after(tree.system, () => tree.worker('t').tell.end())).toEqual([
      't stops: normal',
      'a stops: shutdown',
      'top stops: shutdown',
    ]);
  });

  it('a transient significant child that fails is restarted, and causes no shutdown', async () => {
    await using tree = await family(AnySignificant, { s: significant });
    expect(await after(tree.system, () => tree.worker('s').tell.crash())).toEqual(['s stops: error', 's starts']);
  });

  it('a temporary significant child causes a shutdown however it ends', async () => {
    await using tree = await family(AnySignificant, { s: { restart: 'temporary', significant: true } });
    expect(await after(tree.system, () => tree.worker('s').tell.crash())).toContain('top stops: shutdown');
  });

  it('a significant child that is stopped explicitly causes no shutdown', async () => {
    await using tree = await family(AnySignificant, { s: significant });
    expect(
      await after(tree.system, () => {
        void tree.system.stop(tree.worker('s'));
      }),
    ).toEqual(['s stops: shutdown']);
  });

  it('all-significant: a child that is being stopped explicitly does not count as remaining', async () => {
    await using tree = await family(AllSignificant, { s: significant, t: significant });
    const { promise, resolve } = Promise.withResolvers<void>();
    tidying.set('t', promise);
    void tree.system.stop(tree.worker('t'));
    await tree.system.settle();
    await after(tree.system, () => tree.worker('s').tell.end());
    expect(await after(tree.system, resolve)).toEqual(['top stops: shutdown']);
  });

  it('a supervisor that shut down automatically is restarted if it is permanent, but not if it is transient', async () => {
    for (const restart of ['transient', 'permanent'] as const) {
      await using tree = await family(AnySignificant, { s: significant }, { restart });
      await after(tree.system, () => tree.worker('s').tell.end());
      expect(tree.events.some((event) => event.type === 'restarted')).toBe(restart === 'permanent');
    }
  });

  it('rejects a significant child that is permanent, or whose supervisor has no autoShutdown', async () => {
    await using tree = await family(AnySignificant, {});
    const refused = { code: 'TROUPE_OPTION_INVALID' };
    await expect(
      tree.top.ask.start({ id: 'a', options: { restart: 'permanent', significant: true } }),
    ).rejects.toMatchObject(refused);
    await using other = await family(OneForOne, {});
    await expect(other.top.ask.start({ id: 'a', options: significant })).rejects.toMatchObject(refused);
  });
});

describe('dynamic children', () => {
  it('can be started at any time and in large numbers, and each is restarted individually', async () => {
    await using tree = await family(OneForOne, {});
    const workers: WorkerRef[] = [];
    for (let n = 0; n < 1_000; n++) workers.push(await tree.top.ask.start({ id: `w${n}` }));
    expect(await tree.top.ask.children()).toBe(1_000);
    expect(await after(tree.system, () => workers[500]?.tell.crash())).toEqual(['w500 stops: error', 'w500 starts']);
    for (const worker of workers.slice(0, 10)) worker.tell.end();
    await tree.system.settle();
    expect(await tree.top.ask.children()).toBe(990);
  });
});

describe('backoff', () => {
  it('delays each consecutive restart for longer, while the ref keeps accepting messages', async () => {
    await using tree = await family(OneForOne, { a: { backoff: { min: 100, factor: 3, jitter: 0 } } });
    const a = tree.worker('a');
    for (const delay of [100, 300, 900]) {
      expect(await after(tree.system, () => a.tell.crash())).toEqual(['a stops: error']);
      const answer = a.ask.serve();
      await tree.system.advance(delay - 1);
      expect(journal).not.toContain('a starts');
      await tree.system.advance(1);
      expect(journal).toContain('a starts');
      expect(await answer).toBe(1);
    }
  });

  it('does not restart a child that is stopped during the delay', async () => {
    await using tree = await family(OneForOne, { a: { backoff: { min: 100, jitter: 0 } } });
    await after(tree.system, () => tree.worker('a').tell.crash());
    await tree.system.stop(tree.worker('a'));
    await tree.system.advance(1_000);
    expect(journal).toEqual(['a stops: error']);
    expect(await tree.top.ask.children()).toBe(0);
  });

  it('can have a min above the default max', async () => {
    await using tree = await family(OneForOne, { a: { backoff: { min: 60_000, jitter: 0 } } });
    await after(tree.system, () => tree.worker('a').tell.crash());
    await tree.system.advance(59_999);
    expect(journal).not.toContain('a starts');
    await tree.system.advance(1);
    expect(journal).toContain('a starts');
  });

  it('delays a whole group', async () => {
    await using tree = await family(OneForAll, { a: {}, b: { backoff: { min: 100, jitter: 0 } } });
    expect(await after(tree.system, () => tree.worker('b').tell.crash())).toEqual([
      'b stops: error',
      'a stops: shutdown',
    ]);
    await tree.system.advance(100);
    expect(journal.slice(2)).toEqual(['a starts', 'b starts']);
  });

  it('does not block a spawn, and the new child is then restarted last with its group', async () => {
    for (const definition of [RestForOne, OneForAll]) {
      await using tree = await family(definition, { a: { backoff: { min: 30_000, jitter: 0 } } });
      await after(tree.system, () => tree.worker('a').tell.crash());
      const b = await tree.top.ask.start({ id: 'b' });
      const named = await tree.top.ask.start({ id: 'c', options: { name: 'c' } as ChildOptions });
      expect(await Promise.all([b.ask.serve(), named.ask.serve()])).toEqual([1, 1]);
      expect(journal).toEqual(['a stops: error', 'b starts', 'c starts']);
      expect(await during(tree.system, 30_000)).toEqual([
        'c stops: shutdown',
        'b stops: shutdown',
        'a starts',
        'b starts',
        'c starts',
      ]);
      expect(await b.ask.serve()).toBe(1);
      journal = [];
    }
  });

  it('does not block the restart of a sibling, except under one-for-all', async () => {
    const slow = { backoff: { min: 30_000, jitter: 0 } };
    for (const definition of [AnySignificant, RestForOne]) {
      await using tree = await family(definition, { a: {}, b: slow });
      await after(tree.system, () => tree.worker('b').tell.crash());
      expect(await after(tree.system, () => tree.worker('a').tell.crash())).toEqual(['a stops: error', 'a starts']);
      expect(await during(tree.system, 30_000)).toEqual(['b starts']);
    }
    await using tree = await family(OneForAll, { a: slow });
    await after(tree.system, () => tree.worker('a').tell.crash());
    const b = await tree.top.ask.start({ id: 'b' });
    expect(await after(tree.system, () => b.tell.crash())).toEqual(['b stops: error']);
    expect(await during(tree.system, 30_000)).toEqual(['a starts', 'b starts']);
  });

  it('counts once for a group, however many children failed together', async () => {
    await using tree = await family(supervisorOfGroup, { a: { backoff: { min: 100, jitter: 0 } }, b: {}, c: {} });
    const { promise, reject } = Promise.withResolvers<void>();
    for (const id of ['a', 'b', 'c']) {
      tidying.set(id, promise);
      tree.worker(id).tell.work();
    }
    await tree.system.settle();
    tidying.clear();
    expect(await after(tree.system, () => reject(new Error('gone')))).toHaveLength(3);
    expect(await during(tree.system, 100)).toEqual(['a starts', 'b starts', 'c starts']);
  });
});

describe('serialized supervisor operations', () => {
  it('a child spawned during a group restart starts after it, with or without a name', async () => {
    for (const options of [{}, { name: 'c' } as ChildOptions]) {
      await using tree = await family(RestForOne, { a: {}, b: {} });
      const { promise, resolve } = Promise.withResolvers<void>();
      tidying.set('b', promise);
      await after(tree.system, () => tree.worker('a').tell.crash());
      const started = tree.top.ask.start({ id: 'c', options });
      await tree.system.settle();
      expect(journal).toEqual(['a stops: error', 'b stops: shutdown']);
      resolve();
      await started;
      expect(journal.slice(2)).toEqual(['a starts', 'b starts', 'c starts']);
      expect((await after(tree.system, () => tree.worker('a').tell.crash())).slice(0, 3)).toEqual([
        'a stops: error',
        'c stops: shutdown',
        'b stops: shutdown',
      ]);
    }
  });

  it('a spawn does not wait under one-for-one, where children are independent', async () => {
    await using tree = await family(OneForOne, { a: { backoff: { min: 100, jitter: 0 } } });
    await after(tree.system, () => tree.worker('a').tell.crash());
    await tree.top.ask.start({ id: 'b', options: { name: 'b' } as ChildOptions });
    expect(journal).toEqual(['a stops: error', 'b starts']);
  });

  it('a waiting spawn is rejected if its supervisor ends meanwhile', async () => {
    await using tree = await family(OneForAll, { a: {}, b: {} }, { restart: 'permanent' });
    const { promise, resolve } = Promise.withResolvers<void>();
    tidying.set('b', promise);
    await after(tree.system, () => tree.worker('a').tell.crash());
    const refused = expect(tree.top.ask.startAndFail('c')).rejects.toMatchObject({ message: 'failed on purpose' });
    await refused;
    resolve();
    await tree.system.advance(1_000);
    expect(journal).not.toContain('c starts');
    expect(refusals).toEqual(['TROUPE_STOPPED']);
    expect(await tree.top.ask.children()).toBe(0);
  });

  it('later siblings still start if a child that failed to start is stopped before the retry', async () => {
    await using tree = await family(OneForAll, { a: {}, b: {}, c: {} });
    failingStarts.set('b', 1);
    // Stop the child as soon as its start has failed.
    onFailedStart = () => queueMicrotask(() => void tree.system.stop(tree.worker('b')));
    expect((await after(tree.system, () => tree.worker('c').tell.crash())).slice(-3)).toEqual([
      'a starts',
      'b fails to start',
      'c starts',
    ]);
    expect(await tree.top.ask.children()).toBe(2);
  });

  it('only the last end counts for a child that ends again before its first end is handled', async () => {
    await using tree = await family(RestForOne, { a: {}, b: { restart: 'transient' }, c: {} });
    const { promise, resolve } = Promise.withResolvers<void>();
    tidying.set('c', promise);
    // The group waits for c. Meanwhile b stops normally. Then b is restarted before c is, and fails.
    await after(tree.system, () => tree.worker('a').tell.crash());
    await after(tree.system, () => tree.worker('b').tell.end());
    tree.worker('b').tell.crash();
    failingStarts.set('c', 1);
    tidying.delete('c');
    await after(tree.system, resolve);
    expect(await tree.top.ask.children()).toBe(3);
    expect(await tree.worker('b').ask.serve()).toBe(1);
  });

  it('a child that was stopped permanently while its end was queued is not restarted', async () => {
    await using tree = await family(OneForAll, { a: { backoff: { min: 100, jitter: 0 } }, b: {} });
    // The end of b is queued behind the group restart, which does not know about it yet.
    await after(tree.system, () => tree.worker('a').tell.crash());
    await tree.system.stop(tree.worker('b'));
    await tree.system.advance(100);
    expect(journal).toEqual(['a stops: error', 'b stops: shutdown', 'a starts']);
    expect(await tree.top.ask.children()).toBe(1);
  });
});

describe('links to an actor that is waiting to restart', () => {
  it('apply to its next incarnation, which is not notified of earlier exits', async () => {
    await using tree = await family(OneForOne, { a: { backoff: { min: 100, jitter: 0 } }, b: {} });
    const [a, b] = [tree.worker('a'), tree.worker('b')];
    for (const isLate of [false, true]) {
      await after(tree.system, () => a.tell.crash());
      b.tell.link(a);
      await tree.system.settle();
      if (isLate) await tree.system.advance(1_000);
      await after(tree.system, () => b.tell.crash());
      await tree.system.advance(1_000);
      expect(journal.includes('a hears of an exit: error')).toBe(isLate);
    }
  });
});

describe('supervision options', () => {
  it('are validated when they are passed', async () => {
    const refused = expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' });
    expect(() => supervisor('BadStrategy', { strategy: 'none' as never })).toThrow(refused);
    expect(() => supervisor('BadIntensity', { intensity: -1 })).toThrow(refused);
    expect(() => supervisor('BadPeriod', { period: 0 })).toThrow(refused);
    for (const options of [{ restart: 'always' }, { shutdown: -1 }, { backoff: { min: 5, max: 1 } }]) {
      await using tree = await family(OneForOne, {});
      await expect(tree.top.ask.start({ id: 'a', options: options as never })).rejects.toMatchObject({
        code: 'TROUPE_OPTION_INVALID',
      });
    }
  });
});
