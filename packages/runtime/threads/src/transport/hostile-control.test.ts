/** Control messages that a peer is not allowed to send, case by case. `hostile-node.test.ts` has the fuzz test. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Down, defineActor, FrameType, type Ref } from '@troupe/actors';
import { describe, expect, it } from 'vitest';
import { DATA, Forged, HostileNode, REPLY, Stage } from './hostile-node.fixture.ts';

interface Other {
  add(by: number): void;
  get(): number;
}

const Counter = defineActor(import.meta, 'Counter', {
  init: () => ({ count: 0, seen: undefined as Ref<Other> | undefined, heard: [] as string[] }),
  on: {
    add(state, by: number) {
      state.count += by;
    },
    get: (state) => state.count,
    see(state, ref: Ref<Other>) {
      state.seen = ref;
    },
    seen: (state) => state.seen,
    link: (_state, ref: Ref<Other>, ctx) => ctx.link(ref),
    monitor: (_state, ref: Ref<Other>, ctx) => ctx.monitor(ref),
    heard: (state) => state.heard,
  },
  signals: { down: (state, { reason }: Down) => void state.heard.push(reason.kind) },
});
/** The definition's URL, key and interface in this thread. */
const {
  url,
  key,
  interface: face,
} = Counter as unknown as {
  readonly url: string;
  readonly key: string;
  readonly interface: { readonly kinds: readonly string[] };
};
const KINDS = [...face.kinds];
const at = (kind: string): number => KINDS.indexOf(kind);

const POLICY = {
  restart: 'temporary',
  shutdown: 1_000,
  significant: false,
  backoff: { min: 0, max: 0, factor: 1, jitter: 0 },
};
const SPAWN = { op: 'spawn', parent: 1, key, url, argument: undefined, policy: POLICY, id: 0 };
const refOf = (node: number, id: number, of = key, kinds: unknown = KINDS): Forged =>
  new Forged([node, id, of, kinds, [], null]);

const malformed = expect.objectContaining({ code: 'TROUPE_CONTROL_MALFORMED' });

describe('a control request', () => {
  it('that is malformed is rejected, counted and answered, so that its caller does not wait forever', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const wrong = [
      { ...SPAWN, name: 5 },
      { ...SPAWN, id: -1 },
      { ...SPAWN, policy: { ...POLICY, shutdown: 5n } },
      { ...SPAWN, policy: { ...POLICY, backoff: { ...POLICY.backoff, min: '5' } } },
      { ...SPAWN, url: 'file:///elsewhere.ts' },
      { op: 'no-such' },
      { op: 'room', id: 2 ** 33 },
      { op: 'name-find', name: Symbol.iterator.description, request: 'x' },
    ];
    for (const [request, message] of wrong.entries()) await other.control({ request, ...message });
    for (let request = 0; request < wrong.length - 1; request++)
      expect((await other.answerTo(request)).error, `request ${request}`).toEqual(malformed);
    await other.isRead();
    // The request with a mismatched URL passes validation and is rejected by its handler.
    expect(stage.counters.framesRefused).toBe(wrong.length - 1);
    expect(stage.kernel.guests.toArray()).toHaveLength(0);
    expect(stage.thrown).toEqual([]);
  });

  it('fails if its answer is malformed', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const spawned = stage.system.spawn(Counter, undefined, { node: 'n1' });
    const failed = expect(spawned).rejects.toMatchObject({ code: 'TROUPE_CONTROL_MALFORMED' });
    const request = await stage.heard(other, 'spawn');
    await other.control({ op: 'answer', request, value: 'seven' });
    await failed;
    expect(stage.counters.framesRefused).toBe(1);
  });

  it('is not affected by an unexpected answer, or by one from the wrong node', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    using third = new HostileNode(stage, 2);
    const spawned = stage.system.spawn(Counter, undefined, { node: 'n1' });
    const request = await stage.heard(other, 'spawn');
    await third.control({ op: 'answer', request, value: 66 });
    await third.control({ op: 'answer', request: 99, value: 66 });
    await third.isRead();
    expect(stage.counters.framesRefused).toBe(2);
    await other.control({ op: 'answer', request, value: 7 });
    expect((await spawned).toString()).toBe('n1/Counter#7');
  });
});

describe('an ask from another node', () => {
  it('is rejected if it reuses an open correlation id, or its reply could reach the next incarnation', async () => {
    await using stage = new Stage();
    const ids: number[] = [];
    for (let i = 0; i < 2; i++)
      ids.push(stage.idOf((await stage.system.spawn(Late, undefined, { node: 'main' })) as never));
    {
      using other = new HostileNode(stage, 1);
      for (const target of ids) await other.say(DATA, { type: FrameType.Ask, target, correlation: 5 });
      await other.isRead();
      expect(stage.counters.framesRefused).toBe(1);
      stage.transport.disconnect(1, true);
      stage.kernel.nodeDown(1, 'it ended', true);
    }
    using next = new HostileNode(stage, 1);
    for (const answer of late.splice(0)) answer();
    // This answer comes after any replies to the asks.
    await next.control({ op: 'name-find', name: 'nobody', request: 1 });
    await next.answerTo(1);
    expect(next.heard.filter(({ type }) => type === FrameType.Reply)).toEqual([]);
  });
});

const late: (() => void)[] = [];
const Late = defineActor(import.meta, 'Late', {
  init: () => ({}),
  on: { get: () => new Promise<void>((resolve) => void late.push(resolve)) },
});

describe('a module that another node names', () => {
  it('is not imported if its URL carries inline code or is not a module URL', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const strike = 'globalThis.struck = true';
    const wrong = [`data:text/javascript,${strike}`, 'node:fs', 'fs', '', './x.js', `javascript:${strike}`];
    for (const [request, of] of wrong.entries())
      await other.control({ ...SPAWN, request, url: of, key: `${of}#Strike` });
    for (let request = 0; request < wrong.length; request++)
      expect((await other.answerTo(request)).error).toMatchObject({ code: 'TROUPE_MODULE_LOAD' });
    expect(globalThis).not.toHaveProperty('struck');
  });
});

describe('a ref from another node', () => {
  it('does not cause its module to be imported', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const counter = await stage.system.spawn(Counter, undefined, { node: 'main' });
    const loaded: string[] = [];
    (stage.kernel.host as { load: (url: string) => Promise<unknown> }).load = async (of) => void loaded.push(of);
    await other.say(DATA, {
      type: FrameType.Tell,
      kind: at('see'),
      target: stage.idOf(counter as never),
      payload: refOf(1, 5, 'file:///evil.ts#Evil', ['strike']),
    });
    await other.isRead();
    const seen = await counter.ask.seen();
    expect(String(seen)).toBe('n1/Evil#5');
    expect(Object.keys(Object.getPrototypeOf((seen as unknown as { tell: object }).tell))).toEqual(['strike']);
    expect(loaded).toEqual([]);
  });

  it('is rejected with its frame if its node, id or message kinds are invalid', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const counter = await stage.system.spawn(Counter, undefined, { node: 'main' });
    const wrong = [
      refOf(3, 5),
      refOf(-1, 5),
      refOf(1, 0),
      // This id would make every send to the ref throw.
      refOf(1, 2 ** 32),
      refOf(1, 0.5),
      refOf(1, 5, key, ['constructor']),
      refOf(1, 5, key, ['twice', 'twice']),
      refOf(1, 5, key, 'add'),
    ];
    for (const ref of wrong)
      await other.say(DATA, {
        type: FrameType.Tell,
        kind: at('see'),
        target: stage.idOf(counter as never),
        payload: ref,
      });
    await other.isRead();
    expect(stage.counters.framesRefused).toBe(wrong.length);
    expect(stage.counters.deadMalformed).toBe(wrong.length);
    expect(await counter.ask.seen()).toBeUndefined();
  });

  it('cannot override the interface of a local definition', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const counter = await stage.system.spawn(Counter, undefined, { node: 'main' });
    const target = stage.idOf(counter as never);
    await other.say(DATA, { type: FrameType.Tell, kind: at('see'), target, payload: refOf(1, 5, key, ['lie']) });
    await other.say(DATA, { type: FrameType.Tell, kind: at('see'), target, payload: refOf(1, 6) });
    await other.isRead();
    const genuine = (await counter.ask.seen()) as unknown as { readonly interface: unknown };
    expect(genuine.interface).toBe(face);
  });
});

describe('a node cannot act for others:', () => {
  it('it cannot spawn an actor under an id that is in use', async () => {
    await using stage = new Stage({ firstId: 10 });
    using other = new HostileNode(stage, 1);
    const counter = await stage.system.spawn(Counter, undefined, { node: 'main' });
    const id = stage.idOf(counter as never);
    await other.control({ ...SPAWN, id, request: 1 });
    expect((await other.answerTo(1)).error).toEqual(malformed);
    // An id that was never issued.
    await other.control({ ...SPAWN, id: id + 5, request: 2 });
    expect((await other.answerTo(2)).error).toEqual(malformed);
    // An id from an earlier incarnation is accepted, but only once.
    await other.control({ ...SPAWN, id: 4, request: 3 });
    expect((await other.answerTo(3)).value).toBe(4);
    await other.control({ ...SPAWN, id: 4, request: 4 });
    expect((await other.answerTo(4)).error).toEqual(malformed);
    expect(stage.kernel.exported(id)?.ref).toBe(counter);
  });

  it('it cannot halt, discard or revive the children of another node', async () => {
    await using stage = new Stage();
    using parent = new HostileNode(stage, 1);
    using other = new HostileNode(stage, 2);
    await parent.control({ ...SPAWN, request: 1 });
    const id = (await parent.answerTo(1)).value as number;
    for (const op of ['child-halt', 'child-discard']) {
      await other.control({ op, id, reason: { kind: 'killed' }, request: 1 });
      await other.isRead();
    }
    await other.control({ op: 'child-revive', id, reason: { kind: 'killed' }, request: 2 });
    expect((await other.answerTo(2)).error).toMatchObject({ code: 'TROUPE_DEAD_REF' });
    expect(stage.kernel.guests.toArray()).toHaveLength(1);
    await parent.control({ op: 'child-discard', id, reason: { kind: 'shutdown' }, request: 2 });
    await parent.answerTo(2);
    expect(stage.kernel.guests.toArray()).toHaveLength(0);
  });

  it('only the supervisor can cancel its reservation of a name, which also ends when its node exits', async () => {
    await using stage = new Stage();
    using supervisor = new HostileNode(stage, 1);
    using other = new HostileNode(stage, 2);
    const word = { op: 'name-awaited', name: 'child', ref: refOf(2, 5) };
    await supervisor.control({ ...word, isAwaited: true });
    await supervisor.isRead();
    await other.control({ ...word, isAwaited: false });
    await other.isRead();
    expect(String(await stage.system.whereis('child'))).toBe('n2/Counter#5');
    stage.transport.disconnect(1, false);
    stage.kernel.nodeDown(1, 'it ended', false);
    expect(await stage.system.whereis('child')).toBeUndefined();
  });

  it('its links, exits, down signals, names and offers for actors of other nodes are rejected', async () => {
    await using stage = new Stage();
    using owner = new HostileNode(stage, 1);
    using other = new HostileNode(stage, 2);
    const counter = await stage.system.spawn(Counter, undefined, { node: 'main' });
    const id = stage.idOf(counter as never);
    const theirs = refOf(1, 5);
    await owner.say(DATA, { type: FrameType.Ask, kind: at('link'), target: id, correlation: 1, payload: theirs });
    await owner.say(DATA, { type: FrameType.Ask, kind: at('monitor'), target: id, correlation: 2, payload: theirs });
    await owner.control({ op: 'name-claim', name: 'theirs', supervisor: 1, request: 1 });
    const { value: claim } = await owner.answerTo(1);
    await owner.control({ op: 'name-bind', name: 'theirs', ref: theirs, claim });
    await owner.control({ op: 'offer', key: 'pool', ref: theirs });
    await owner.isRead();
    const killed = { kind: 'killed' };
    const wrong = [
      { op: 'exit', from: theirs, id, reason: killed },
      { op: 'down', watcher: id, ref: theirs, reason: killed },
      { op: 'link', from: theirs, id },
      { op: 'name-bind', name: 'theirs', ref: theirs, claim },
      { op: 'withdraw', key: 'pool', ref: theirs },
      { op: 'offer', key: 'pool', ref: refOf(0, id) },
    ];
    for (const message of wrong) await other.control(message);
    await other.control({ op: 'name-release', name: 'theirs', claim });
    await other.control({ op: 'name-forgo', name: 'theirs', ref: theirs });
    await other.control({ op: 'offers', key: 'pool', offers: { version: 9, refs: [] } });
    await other.isRead();
    expect(stage.counters.framesRefused).toBe(wrong.length);
    expect(await counter.ask.heard()).toEqual([]);
    expect(String(await stage.system.whereis('theirs'))).toBe('n1/Counter#5');
    expect((await stage.system.find('pool')).map(String)).toEqual(['n1/Counter#5']);
    // The same messages are accepted from the node that owns the actor.
    await owner.control({ op: 'down', watcher: id, ref: theirs, reason: killed });
    await owner.control({ op: 'name-release', name: 'theirs', claim });
    await owner.control({ op: 'withdraw', key: 'pool', ref: theirs });
    await owner.control({ op: 'exit', from: theirs, id, reason: killed });
    await owner.isRead();
    expect(await stage.system.whereis('theirs')).toBeUndefined();
    expect(await stage.system.find('pool')).toEqual([]);
    await stage.until('the linked actor to end', () => stage.counters.failed === 1);
  });

  it('its system events carry its own name, and it cannot report node events', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const events: unknown[] = [];
    stage.system.onEvent((event) => events.push(event));
    await other.control({ op: 'event', event: { type: 'deadlock', path: ['a', 'b', 'a'] } });
    for (const type of ['node-down', 'node-up', 'stopped', 'anything', '__proto__'])
      await other.control({
        op: 'event',
        node: 'n2',
        event: { type, node: 'n2', actor: refOf(1, 5), reason: { kind: 'killed' } },
      });
    await other.isRead();
    expect(events.filter((event) => (event as { type: string }).type !== 'started')).toEqual([
      { type: 'deadlock', path: ['a', 'b', 'a'], node: 'n1' },
    ]);
    expect(stage.counters.framesRefused).toBe(5);
  });
});

describe('an actor that another node requested', () => {
  it('is not started after that node has exited, because nothing would ever stop it', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    await using nobody = await stage.system.spawn(Counter, undefined, { node: 'main' });
    expect(await nobody.ask.get()).toBe(0);
    let load = (): void => {};
    const loading = new Promise<void>((resolve) => {
      load = resolve;
    });
    let isLoading = false;
    (stage.kernel.host as { load: (url: string) => Promise<unknown> }).load = () => {
      isLoading = true;
      return loading.then(() => import('./hostile-late.fixture.ts'));
    };
    const late = new URL('./hostile-late.fixture.ts', import.meta.url).href;
    await other.control({ ...SPAWN, url: late, key: `${late}#Late`, name: 'late', request: 1 });
    await stage.until('the module to be asked for', () => isLoading);
    stage.transport.disconnect(1, true);
    stage.kernel.nodeDown(1, 'it has ended', true);
    load();
    await import('./hostile-late.fixture.ts');
    for (let turn = 0; turn < 10; turn++) await nextTurn();
    expect(stage.kernel.guests.toArray()).toHaveLength(0);
    expect(await stage.system.whereis('late')).toBeUndefined();
    await (await stage.system.spawn(Counter, undefined, { node: 'main', name: 'late' })).ask.get();
  });
});

describe('a stream from another node', () => {
  it('fails at its reader if its id is invalid or already in use, without crashing the node', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const spawned = stage.system.spawn(Source, undefined, { node: 'n1' });
    await other.control({ op: 'answer', request: await stage.heard(other, 'spawn'), value: 7 });
    const source = await spawned;
    const open = async (payload: unknown): Promise<unknown> => {
      const first = source.stream.numbers().next();
      first.catch(() => {});
      const isAsk = ({ type }: { readonly type: number }): boolean => type === FrameType.Ask;
      await stage.until('the question', () => {
        other.drain();
        return other.heard.some(isAsk);
      });
      const [question] = other.heard.splice(other.heard.findIndex(isAsk), 1);
      await other.say(REPLY, { type: FrameType.Reply, correlation: question?.correlation ?? 0, payload });
      await other.isRead();
      return first;
    };
    const wrong = [Object.create(null), { toString: 1 }, undefined, 'x', 0, -1, Number.NaN];
    for (const payload of wrong) await expect(open(payload)).rejects.toEqual(malformed);
    const sound = open(3);
    await stage.heard(other, 'stream-credit');
    await expect(open(3)).rejects.toEqual(malformed);
    await other.control({ op: 'stream-item', stream: 3, value: 'one' });
    expect(await sound).toEqual({ done: false, value: 'one' });
    expect(stage.counters.framesRefused).toBe(wrong.length + 1);
    expect(stage.thrown).toEqual([]);
  });

  it('is closed locally if it exceeds its credit, and the excess is rejected', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const spawned = stage.system.spawn(Source, undefined, { node: 'n1' });
    await other.control({ op: 'answer', request: await stage.heard(other, 'spawn'), value: 7 });
    const stream = (await spawned).stream.numbers(undefined, { credit: 4 });
    const first = stream.next();
    await stage.until('the question', () => {
      other.drain();
      return other.heard.some(({ type }) => type === FrameType.Ask);
    });
    const { correlation } = other.heard.find(({ type }) => type === FrameType.Ask) as { correlation: number };
    await other.say(1, { type: FrameType.Reply, correlation, payload: 3 });
    other.publish();
    await stage.heard(other, 'stream-credit');
    for (let value = 0; value < 100; value++) await other.control({ op: 'stream-item', stream: 3, value });
    await other.isRead();
    expect(await first).toEqual({ done: false, value: 0 });
    const values: unknown[] = [];
    await expect(
      (async () => {
        for await (const value of stream) values.push(value);
      })(),
    ).rejects.toMatchObject({ code: 'TROUPE_CONTROL_MALFORMED' });
    expect(values).toEqual([1, 2, 3, 4]);
    expect(stage.counters.framesRefused).toBe(1);
  });
});

const Source = defineActor(import.meta, 'Source', {
  init: () => ({}),
  on: {
    async *numbers() {
      yield 0;
    },
  },
});

describe('the log', () => {
  it('is rate-limited when a peer keeps sending malformed frames', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    for (let i = 0; i < 5_000; i++) await other.say(1, { type: FrameType.Control, payload: i });
    await other.isRead();
    expect(stage.counters.framesRefused).toBe(5_000);
    const lines = stage.warnings.filter((text) => text === 'a control message was refused');
    expect(lines.length).toBeGreaterThan(0);
    expect(lines.length).toBeLessThan(100);
    await nextTurn();
  });
});
