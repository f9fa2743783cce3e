/** Uses each documented limit up to its last byte, and beyond. A call beyond a limit must change nothing. */
import { type EntityContext, eventLog } from '@troupe/entity';
import { encodeValue, hasOutboxRoom } from '@troupe/entity/extension';
import { pack } from '@troupe/entity/internal';
import { type Harness, LAZY_SAVE, type Workload } from './harness.ts';
import { type Code, type Payload, Programmable } from './programmable.ts';

type State = [count: number, padding?: Uint8Array];

const MIB = 2 ** 20;
const TOO_LARGE = 'TROUPE_ENTITY_TOO_LARGE';
const UNSUPPORTED = 'TROUPE_ENTITY_ITEMS_UNSUPPORTED';

/** Returns a value whose encoding has this many bytes, at least 64 KiB. */
function sized<T>(bytes: number, make: (padding: Uint8Array) => T): T {
  const overhead = encodeValue('payload', make(new Uint8Array(2 ** 16))).length - 2 ** 16;
  return make(new Uint8Array(bytes - overhead));
}
const value = (bytes: number): Uint8Array => sized(bytes, (padding) => padding);

export class Limits implements Workload {
  readonly steps: number = 10;
  readonly expectedLogs: RegExp = /could not be delivered|only in memory/;
  readonly operations: Workload['operations'] = {
    'a large state': [1, () => this.#largeState()],
    'large items': [1, () => this.#largeItems()],
    'large events': [1, () => this.#largeEvents()],
    'large tells': [2, () => this.#largeTells()],
    'a full outbox': [1, () => this.#fullOutbox()],
    'a large range': [1, () => this.#largeRange()],
    'many request ids': [1, () => this.#manyIds()],
    'a large request': [1, () => this.#largeRequest()],
    'much background work': [1, () => this.#manyTasks()],
    'a change after an erase': [1, () => this.#afterErase()],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<State>;
  readonly #transient: Programmable<State>;
  readonly #unlisted: Programmable<State>;

  constructor(harness: Harness) {
    const { run, store } = (this.#harness = harness);
    const init = (): State => [0];
    store.acceptsAnyType = run.oneIn(2, 'attachments');
    store.hasCollections = !run.oneIn(5, 'no collections');
    this.#unlisted = new Programmable(harness, 'Unlisted', { init });
    harness.definitions = [];
    this.#entity = new Programmable(harness, 'Large', { init, eventLog: eventLog() });
    this.#transient = new Programmable(harness, 'Transient', { init, durable: false });
  }

  /** Runs the code with an excess of one, and of zero, in a random order. */
  async #atLimit(
    error: string,
    code: (excess: number, state: State, ctx: EntityContext<State>) => void,
  ): Promise<void> {
    const { run } = this.#harness;
    const key = `${run.nextId()}`;
    for (const excess of run.pick('order', [
      [1, 0],
      [0, 1],
    ])) {
      const reply = await this.#entity.write(key, (state, ctx) => {
        state[0]++;
        code(excess, state, ctx);
      });
      run.expect(`a call with an excess of ${excess}`, reply, excess > 0 ? error : undefined);
    }
    run.expect(
      'the calls that have taken effect',
      await this.#entity.write(key, ([count], ctx) => ctx.erase() ?? count),
      1,
    );
  }

  async #hasItems(code: Code<State>): Promise<boolean> {
    const { run, store } = this.#harness;
    if (!store.hasCollections)
      run.expect('a store without collections', await this.#entity.write('', code), UNSUPPORTED);
    return store.hasCollections;
  }

  #largeState(): Promise<void> {
    const reminded = this.#harness.run.pick('bytes of a reminder', [0, 100_000, 900_000]);
    return this.#atLimit(TOO_LARGE, (excess, state, ctx) => {
      if (reminded) ctx.remind('write', 1e12, { name: 'name', payload: value(reminded - 'namewrite'.length) });
      Object.assign(
        state,
        sized(MIB - reminded + excess, (padding) => [0, padding]),
        [state[0]],
      );
    });
  }

  /** Up to a size and a depth, the stored digest of a payload ignores the order of its keys. A value counts 8 bytes. */
  async #largeRequest(): Promise<void> {
    const { run, store } = this.#harness;
    const [id] = this.#entity.payload(() => {});
    const nested = (depth: number): unknown => (depth === 0 ? 0 : [nested(depth - 1)]);
    const isDeep = run.oneIn(2, 'deep payload');
    for (const excess of [0, 1]) {
      const [a, digests] = [isDeep ? nested(62 + excess) : 'x'.repeat(2 * MIB - 5 * 8 + excess), new Set()];
      for (const keys of [{}, { b: 0 }]) {
        const key = `${run.nextId()}`;
        await this.#entity.ref(key).ask.write([id, { ...keys, a, b: 0 }], { requestId: key });
        digests.add(store.rows.get(`Large/${key}`)?.requests.at(-1)?.[4]);
      }
      run.expect('the digests of a payload in two orders', digests.size, 1 + excess);
    }
  }

  async #largeItems(): Promise<void> {
    const { run } = this.#harness;
    const get: Code<State> = (_state, ctx) => ctx.items.get('');
    run.expect('the items of a transient entity', await this.#transient.write('', get), UNSUPPORTED);
    if (!(await this.#hasItems(get))) return;
    // An item counts 32 bytes, and three for each code unit of its key. A replaced one does not count.
    await this.#atLimit(TOO_LARGE, (excess, _state, { items }) => {
      items.put(run.pick('replaced item', ['a', 'b']), value(100_000));
      items.put('a', value(MIB));
      items.put('b', value(MIB - 2 * 35 + excess));
    });
  }

  async #largeEvents(): Promise<void> {
    if (!(await this.#hasItems((_state, ctx) => ctx.append('')))) return;
    const { run } = this.#harness;
    const [count, overhead] = [run.pick('events', [2, 4]), 190];
    await this.#atLimit(TOO_LARGE, (excess, _state, ctx) => {
      for (let index = 0; index < count; index++)
        ctx.append(value((2 * MIB) / count - overhead + (index ? 0 : excess)));
    });
    const reply = await this.#entity.write('', async (_state, ctx) =>
      (async () => ctx.append(value(MIB + 1)))().catch(({ code }) => code),
    );
    run.expect('a handler that catches the error', [reply, this.#entity.saved('')], [TOO_LARGE, undefined]);
  }

  /** @param bytes The size of the message, with its receiver and kind. */
  #message(target: Programmable<State>, bytes: number, code: Code<State>): Payload {
    const [id] = target.payload(code);
    return sized(bytes - 16 - `${target.definition.name}/write`.length, (padding): Payload => [id, padding]);
  }

  async #largeTells(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run, store } = harness;
    const count = run.deal('tells', [1, 4]);
    let received = 0;
    const [id] = entity.payload(() => received++);
    const tell = (excess: number, ctx: EntityContext<State>): void => {
      const limit = store.acceptsAnyType ? 4 * MIB : MIB / 2;
      if (count === 1) ctx.tell(entity.ref('')).write(sized(limit + excess, (padding): Payload => [id, padding]));
      else
        for (let index = 0; index < count; index++)
          ctx
            .tell(entity.ref(''))
            .write(this.#message(entity, (1.5 * MIB) / count + (index ? 0 : excess), () => received++));
    };
    if (count === 1 || !store.acceptsAnyType)
      await this.#atLimit(TOO_LARGE, (excess, _state, ctx) => tell(excess, ctx));
    else run.expect('the reply', await entity.write('sender', (_state, ctx) => tell(MIB, ctx)), undefined);
    await harness.sleep(2 * LAZY_SAVE);
    run.expect('the received messages and the leftovers', [received, store.parts.size], [count, 0]);
  }

  /** The receiver's definition is deployed late. Attached tells have a limit of their own. */
  async #fullOutbox(): Promise<void> {
    const [harness, entity, unlisted] = [this.#harness, this.#entity, this.#unlisted];
    const { run, store } = harness;
    if (store.acceptsAnyType && harness.tiny('tells.inlineBytesMax') !== undefined) return;
    let [sent, received, used] = [0, 0, 0];
    const tell = async (kind: 'read' | 'write', ...sizes: number[]): Promise<void> => {
      const total = sizes.reduce((sum, bytes) => sum + bytes);
      const isAttached = sizes.includes(MIB);
      const reply = await entity[kind]('sender', (_state, ctx) => {
        const hadRoom = hasOutboxRoom(ctx);
        for (const bytes of sizes) ctx.tell(unlisted.ref('')).write(this.#message(unlisted, bytes, () => received++));
        run.expect('whether there is capacity', [hadRoom, hasOutboxRoom(ctx)], [used === 0, false]);
      });
      run.expect(
        `a tell of ${total} bytes after ${used}`,
        reply,
        isAttached || used + total <= 2 * MIB ? undefined : 'TROUPE_MAILBOX_FULL',
      );
      if (reply === undefined) [sent, used] = [sent + sizes.length, used + (isAttached ? 0 : total)];
    };
    await tell('read', MIB / 2);
    await tell('read', MIB / 2, MIB / 2);
    await tell(run.pick('kind', ['read', 'write']), MIB / 2 + 1);
    await tell('read', MIB / 2);
    if (store.acceptsAnyType) await tell('read', MIB, 1.2 * 10 ** 6);
    unlisted.define({});
    await harness.restart(60_000);
    // A full inbox can cause another backoff.
    await harness.sleep(65_000);
    run.expect('the received messages', received, sent);
  }

  /** A page ends after 4 MiB, and the items that wait for a save stay within what a store takes. */
  async #largeRange(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run, store } = harness;
    if (!store.hasCollections) return;
    const [names, release] = [[...'abcdef'], store.hold('save')];
    let written = 0;
    const writes = names.map((name) =>
      entity.write('range', (_state, { items }) => items.put(name, value(MIB)) ?? written++),
    );
    await harness.sleep();
    harness.expectBetween('the handlers that run before a save', written, 1, 2);
    release();
    await Promise.all(writes);
    const [reverse, deleted] = [run.oneIn(2, 'reverse'), run.pick('deleted item', names)];
    const page = await entity.write('range', async (_state, { items }) => {
      items.delete(deleted);
      return (await items.range({ reverse })).map(([name]) => name);
    });
    run.expect('the page', page, (reverse ? names.reverse() : names).filter((name) => name !== deleted).slice(0, 4));
  }

  /** Without attachments, the record keeps 8,192 ids, and the older ones stay in memory. */
  async #manyIds(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run, store } = harness;
    const [length, reply] = [8_256 + run.choose('ids', 100), encodeValue('reply', 'repeated')];
    const rows = Array.from({ length }, (_, id) => [`${id}`, reply, 'write', harness.now()]);
    await store.overwrite('Large', 'ids', pack([1, 'Large', 1, encodeValue('state', [0]), [], rows]));
    await entity.write('ids', (state) => state[0]++);
    await harness.sleep(LAZY_SAVE);
    const kept = store.acceptsAnyType ? (harness.tiny('requests.keptInRecord') ?? 64) : 8_192;
    run.expect('the ids in the record', store.rows.get('Large/ids')?.requests.length, kept);
    for (const id of [0, run.choose('id', length)])
      run.expect('a repeated call', await entity.write('ids', () => 'applied', { requestId: `${id}` }), 'repeated');
    harness.setClockForward(600_000);
    await entity.write('ids', (state) => state[0]++);
    await harness.sleep(LAZY_SAVE);
    run.expect(
      'the ids and pages after ten minutes',
      [store.rows.get('Large/ids')?.requests.length, store.parts.size],
      [Math.min(kept, 64), 0],
    );
  }

  async #manyTasks(): Promise<void> {
    const count = 1_000 + this.#harness.run.choose('excess', 2);
    const reply = await this.#entity.write('', (_state, ctx) => {
      for (let index = 0; index < count; index++) ctx.background(`${index}`, () => {});
      ctx.erase();
    });
    this.#harness.run.expect(`${count} pieces of work`, reply, count > 1_000 ? 'TROUPE_OPTION_INVALID' : undefined);
  }

  async #afterErase(): Promise<void> {
    const { run, store } = this.#harness;
    for (const change of store.hasCollections
      ? run.several(3, () => run.deal('change', ['put', 'append', 'delete']))
      : []) {
      const reply = await this.#entity.write(
        '',
        (_state, ctx) => ctx.erase() ?? (change === 'append' ? ctx.append('') : ctx.items[change]('', 0)),
      );
      run.expect(`${change} after an erase`, reply, change === 'delete' ? undefined : 'TROUPE_ENTITY_READ_ONLY');
    }
  }
}
