/** The driver's contract, for a core alone and for the same core as a part. */
import { protocol } from 'troupe/compose';
import {
  type AnyShape,
  type Core,
  CoreDriver,
  type Effects,
  type Event,
  labelOf,
  nodeId,
  type RequestId,
  type Ticks,
} from 'troupe/protocol';
import { RandomChooser } from 'troupe/sim';
import { describe, expect, it } from 'vitest';

type Script = (out: Effects<AnyShape>, id: RequestId) => unknown;
type Wrap = (core: Core<AnyShape>) => Core<AnyShape>;

const [A, B] = [nodeId('a'), nodeId('b')];
const NOW = 0 as Ticks;

/** Each wrapper passes the request `{ handler: 'call', payload }` to the core, and has the reply `{ value }`. */
const alone: Wrap = (core) => ({
  ...core,
  step: (state, event, out) =>
    core.step(state, event.kind === 'request' ? { ...event, request: event.request.payload } : event, out),
});
const asPart: Wrap = (core) =>
  protocol({ uses: { core }, on: { call: ({ core }, script: number) => core.request(script) } }) as never;
const nested: Wrap = (core) => {
  const inner = protocol({ uses: { core }, on: { call: ({ core }, script: number) => core.request(script) } });
  return protocol({ uses: { inner }, on: { call: ({ inner }, script: number) => inner.call(script) } }) as never;
};

/** Returns the payload inside the tags of the parts. */
const untagged = (value: AnyShape['Message']): unknown =>
  value?.part === undefined ? value : untagged(value.message ?? value.record);

/** One node with a disk and timers under the test's control. Its core runs a script for each request. */
class Host {
  /** The core's events other than requests, and its effects on the host, in order. */
  readonly log: string[] = [];
  readonly ids: RequestId[] = [];
  readonly timers = new Map<number, string>();
  driver!: CoreDriver<AnyShape>;
  #writes: { sequence: number; record: unknown }[] = [];
  #durable: unknown;
  #nextId = 0;
  readonly #scripts: Script[] = [];
  readonly #core: Core<AnyShape>;
  readonly #nonce: () => number;

  constructor(wrap: Wrap, nonce = () => 0) {
    this.#nonce = nonce;
    this.#core = wrap({
      name: 'scripted',
      init: (_options, durable = []) => {
        this.log.push(`init ${durable}`);
        return {};
      },
      fold: (durable = [], record) => [...durable, record],
      step: (_state, event: Event<AnyShape>, out) => {
        if (event.kind !== 'request') return void this.log.push(Object.values(event).join(' '));
        this.ids.push(event.id as RequestId);
        return this.#scripts[event.request]?.(out, event.id as RequestId) as undefined;
      },
    });
    this.start(false);
  }

  start(restarted = true): void {
    this.#writes = [];
    this.timers.clear();
    const host = {
      choose: (_label: string, n: number) => this.#nonce() % n,
      send: (to: string, message: unknown) => {
        if (to !== A) this.log.push(`send ${untagged(message)}`);
        else queued.push(message);
      },
      setTimer: (ticket: number, delay: number) => void (delay >= 1_000 && this.timers.set(ticket, `${delay}`)),
      cancelTimer: (ticket: number) => void this.timers.delete(ticket),
      persist: (sequence: number, record: unknown) => void this.#writes.push({ sequence, record }),
      reply: (id: RequestId, reply: { value?: unknown }) => {
        if (open.delete(id)) this.log.push(`reply ${id} ${reply.value ?? reply}`);
      },
      apply() {},
      indicate() {},
      request() {},
    };
    const [open, queued] = [new Set<RequestId>(), [] as unknown[]];
    this.driver = new CoreDriver(this.#core, { self: A, nodes: [A, B] }, host, structuredClone(this.#durable));
    this.run = (script) => {
      open.add(this.#nextId);
      this.driver.request(NOW, this.#nextId++, { handler: 'call', payload: this.#scripts.push(script) - 1 });
      while (queued.length > 0) this.driver.message(NOW, A, queued.shift());
    };
    this.driver.start(NOW, restarted);
    // The records of the members around the core.
    while (this.#writes.length > 0) this.write(true);
  }

  run!: (script: Script) => void;

  /** Ends the oldest write. */
  write(succeeds: boolean): void {
    const { sequence, record } = this.#writes.shift() ?? {};
    if (sequence === undefined) return;
    if (!succeeds) return this.driver.persistFailed(NOW, sequence, 'full');
    this.#durable = this.#core.fold?.(this.#durable, structuredClone(record));
    this.driver.persisted(NOW, sequence);
  }

  get replies(): string[] {
    return this.log.filter((line) => line.startsWith('reply'));
  }
}

describe.each([
  ['alone', alone],
  ['as a part', asPart],
  ['as a part of a part', nested],
])('a core %s', (_name, wrap) => {
  it('gets numbers as request ids, which no later incarnation reuses', () => {
    for (const step of [0, 1, 987_654]) {
      let nonce = 0;
      const host = new Host(wrap, () => (nonce += step));
      for (let incarnation = 0; incarnation < 20; incarnation++, host.start())
        for (let count = 0; count < 10; count++) host.run((out, id) => out.reply(id, 'done'));
      expect(new Set(host.ids.map(labelOf)).size).toBe(200);
      expect(host.ids.every(Number.isSafeInteger)).toBe(true);
    }
  });

  it('has its reply to an id of an earlier incarnation dropped', () => {
    const host = new Host(wrap);
    host.run(() => {});
    host.start();
    host.run((out, id) => {
      out.reply(host.ids[0] as RequestId, 'stale');
      out.reply(id, 'fresh');
    });
    expect(host.replies).toEqual(['reply 1 fresh']);
  });

  it('has its reply to an unknown or answered id dropped', () => {
    const host = new Host(wrap);
    host.run((out, id) => {
      for (const unknown of [null, 'other', 77]) out.reply(unknown, 'unknown');
      out.reply(id, 'first');
      out.reply(id, 'second');
    });
    expect(host.replies).toEqual(['reply 0 first']);
  });

  it('has no effects in a step that throws, which ends the incarnation', () => {
    const host = new Host(wrap);
    const before = [...host.log];
    const failing: Script = (out, id) => {
      out.send(B, 'lost');
      out.reply(id, 'lost');
      throw new Error('broken');
    };
    expect(() => host.run(failing)).toThrow('broken');
    expect(() => host.run(() => {})).toThrow('an earlier step threw');
    expect(host.log).toEqual(before);
  });

  it('is rejected if its step is asynchronous', () => {
    expect(() => new Host(wrap).run(async () => {})).toThrow(/synchronous.*scripted/s);
  });
});

it('a part cannot answer the request to another part', () => {
  const ids: RequestId[] = [];
  const core = (step: Core<AnyShape>['step']): Core<AnyShape> => ({ name: 'core', init: () => ({}), step });
  const uses = {
    slow: core((_state, event) => void (event.kind === 'request' && ids.push(event.id as RequestId))),
    wrong: core((_state, event, out) => event.kind === 'request' && out.reply(ids[0] as RequestId, 'wrong')),
  };
  const both = protocol({
    uses,
    on: { call: ({ race, slow, wrong }) => race([slow.request(0), wrong.request(0)]) },
  });
  const host = new Host(() => both as never);
  host.run(() => {});
  expect([ids.length, host.replies]).toEqual([1, []]);
});

/** Returns the log of a random run of effects, disk results, timeouts and restarts. */
function randomRun(wrap: Wrap, seed: number): string[] {
  const chooser = new RandomChooser(seed);
  const draw = (n: number) => chooser.choose('', n);
  const host = new Host(wrap);
  const effect = (out: Effects<AnyShape>, value: string): void => {
    const name = [0, 1, 'log', 'retransmit'][draw(4)] as string;
    [
      () => out.send(B, value),
      () => out.send(B, value, name),
      () => out.persist(name, value),
      () => out.forget(name),
      () => out.setTimer(name, (1_000 + draw(1_000)) as Ticks),
      () => out.cancelTimer(name),
      // The reply may be late, repeated, or for an earlier incarnation.
      () => out.reply(host.ids[draw(host.ids.length)] as RequestId, value),
    ][draw(7)]?.();
  };
  for (let turn = 0; turn < 100; turn++) {
    const kind = draw(20);
    const { length } = host.log;
    if (kind === 0) host.start();
    else if (kind < 7) host.write(draw(4) > 0);
    else if (kind < 9) {
      const [ticket, delay] = [...host.timers][draw(host.timers.size + 1)] ?? [];
      if (host.timers.delete(ticket as number)) host.log.push(`${delay} ${host.driver.timeout(NOW, ticket as number)}`);
    } else
      host.run((out) => {
        for (const value of ['x', 'y', 'z']) effect(out, `${value}${turn}`);
      });
    // A part's reply passes through a generator, so it follows the other effects of its step.
    const lines = host.log.splice(length);
    host.log.push(...lines.toSorted((a, b) => Number(a.startsWith('reply')) - Number(b.startsWith('reply'))));
  }
  return host.log;
}

it('a part has the same events and effects as that core alone, in random runs', () => {
  for (let seed = 0; seed < 50; seed++) {
    const expected = randomRun(alone, seed);
    expect(randomRun(asPart, seed), `seed ${seed}`).toEqual(expected);
    expect(randomRun(nested, seed), `seed ${seed}`).toEqual(expected);
  }
});
