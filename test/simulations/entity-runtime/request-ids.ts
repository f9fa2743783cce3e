/** Repeats calls with request ids across erases, restarts and the move of ids to the archive, and checks what stays stored. */
import { hash } from 'node:crypto';
import { type AnyEntityDefinition, defineEntity, type EntityContext, type EntityRef } from '@troupe/entity';
import { encodeValue } from '@troupe/entity/extension';
import { AFTER, type EntityRecord, pack, unpack } from '@troupe/entity/internal';
import { runCompensation } from '@troupe/service-kit/internal';
import { REQUESTED } from '../model/durable/part.ts';
import { DAY, type Harness, LAZY_SAVE, type Workload } from './harness.ts';

type Kind = 'add' | 'other' | 'erase' | 'fail';
type Verb = 'ask' | 'send';

/** Equal contents are the same payload, in any representation. */
interface Contents {
  readonly bytes: number;
  readonly shape: number;
  readonly value: number;
}

interface Call {
  readonly kind: Kind;
  readonly id: string;
  readonly contents: Contents;
  readonly isCompensation?: boolean;
}

interface Remembered extends Call {
  readonly reply: string | undefined;
  readonly at: number;
  /** The ids and the bytes of replies that were remembered earlier. */
  readonly before: { readonly ids: number; readonly bytes: number };
  /** Set if that release has stored it: 0.2 without a digest, and 0.1 also without a kind. */
  readonly release?: '0.1' | '0.2';
  erased?: true;
}

const RETENTION = 600_000;
/** A generous bound for the time after which an id is gone, from its call or a later restart. */
export const ID_EXPIRY: number = RETENTION + 60_000;
const REPLY_BYTES_MAX = 2 ** 18;
const DISCARDED = 'TROUPE_ENTITY_REPLY_DISCARDED';
const replyOf = (count: number, bytes: number): string | undefined =>
  bytes ? `secret ${count}`.padEnd(bytes) : undefined;

/** The first representation has sorted keys and no shared parts. */
const SHAPES: readonly ((value: number, refOf: (key: string) => object) => readonly unknown[])[] = [
  (value, refOf) => [refOf(`${value}`)],
  (value) => [value],
  (value) => [
    [{ a: null, b: `${value}` }],
    [{ b: `${value}`, a: null }],
    [{ __proto__: null, b: `${value}`, a: null }],
  ],
  (value) => [[new Date(value), new Date(value)], new Array(2).fill(new Date(value))],
  (value) => [new Map([[value, Uint8Array.of(1)]])],
  (value) => {
    const cycle: Record<string, unknown> = { value };
    return [Object.assign(cycle, { next: value % 2 ? cycle : [cycle] })];
  },
];

export class RequestIds implements Workload {
  readonly steps: number = 38;
  readonly expectedLogs: RegExp = /^a requestId/;
  readonly operations: Workload['operations'] = {
    'ask with ids': [8, () => this.#burst('ask')],
    'send with ids': [2, () => this.#burst('send')],
    compensate: [2, () => this.#compensate()],
    erase: [2, () => this.#erase()],
    'let ids expire': [1, () => this.#expire()],
    restart: [2, () => this.#restart()],
    'inspect the ids': [2, () => this.#inspect()],
  };
  readonly #harness: Harness;
  readonly #definition: AnyEntityDefinition;
  readonly #isDurable: boolean;
  readonly #largeOdds: number;
  readonly #remembered = new Map<string, Remembered>();
  readonly #total = { ids: 0, bytes: 0 };
  #count = 0;
  #startedAt = 0;

  constructor(harness: Harness) {
    const { run, store } = (this.#harness = harness);
    const add = (state: { count: number }, [bytes]: [number]): unknown => replyOf(++state.count, bytes);
    const on = {
      add,
      other: add,
      erase: (_state: unknown, [bytes]: [number], ctx: EntityContext) => replyOf(ctx.erase() ?? 0, bytes),
      fail: () => Promise.reject(new Error(REQUESTED)),
      count: (state: { count: number }) => state.count,
    };
    this.#isDurable = !run.oneIn(8, 'transient');
    store.acceptsAnyType = !run.oneIn(8, 'no attachments');
    store.latency = run.pick('latency', [0, 3, 6]);
    this.#largeOdds = run.pick('odds of a large reply', [500, 25]);
    this.#definition = defineEntity(import.meta, 'Counter', {
      init: () => ({ count: 0 }),
      durable: this.#isDurable,
      on,
    });
    harness.onSystem = () => void (this.#startedAt = harness.now());
    harness.definitions = [this.#definition];
    if (this.#isDurable && harness.tiny('requests.keptInRecord') === undefined) this.#storeOldIds();
  }

  async verify(): Promise<void> {
    this.#harness.run.expect('the calls that have been applied', await this.#ref.ask.count(null), this.#count);
  }

  async finish(): Promise<void> {
    const harness = this.#harness;
    await this.#call('ask', this.#newCall('erase'));
    await harness.interrupt(DAY);
    await harness.sleep(ID_EXPIRY);
    harness.run.expect('the rows a day after erasing', [harness.store.rows.size, harness.store.parts.size], [0, 0]);
  }

  get #ref(): EntityRef<Record<Kind | 'count', (payload: unknown) => unknown>> {
    return this.#harness.system.entity(this.#definition, '') as never;
  }

  #representations({ shape, value }: Contents): readonly unknown[] {
    return SHAPES[shape]?.(value, (key) => this.#harness.system.entity(this.#definition, key)) ?? [];
  }

  #storeOldIds(): void {
    const [at, contents] = [this.#harness.now(), { bytes: 1, shape: 0, value: 0 }];
    const rows = (['0.1', '0.2'] as const).map((release) => {
      const reply = replyOf(++this.#count, 1);
      const before = { ids: this.#total.ids++, bytes: 0 };
      this.#remembered.set(`add ${release}`, { kind: 'add', id: release, contents, reply, at, before, release });
      return [release, encodeValue('reply', reply), ...(release === '0.2' ? ['add', at] : [])];
    });
    const state = encodeValue('state', { count: this.#count });
    void this.#harness.store.overwrite('Counter', '', pack([1, 'Counter', 1, state, [], rows]));
  }

  #newCall(kind: Kind): Call {
    const { run } = this.#harness;
    const bytes = run.oneIn(this.#largeOdds, 'large reply')
      ? run.deal('bytes', [6e4, 1e5, 1e5, 1.5e5, 2e5, 3e5, 2 ** 20])
      : run.pick('reply', [1, 1, 0]);
    const contents = { bytes, shape: run.choose('shape', SHAPES.length), value: run.nextId() };
    return { kind, id: `${run.nextId()}`.padStart(run.pick('id length', [0, 0, 0, 128, 129]), '-'), contents };
  }

  /** Returns a call that the entity must still remember. */
  #earlier(): Remembered | undefined {
    const harness = this.#harness;
    const lasting = harness.tiny('requests.keptInRecord') ?? 64;
    const isKept = ({ at, before, release }: Remembered): boolean =>
      this.#total.ids - before.ids <= lasting || (release !== '0.1' && harness.now() - at < RETENTION - 10_000);
    const kept = [...this.#remembered.values()].filter((each) => isKept(each) && !each.isCompensation);
    const candidates = kept.slice(...harness.run.pick<[number, number?]>('age', [[0], [0], [0, 2], [-3]]));
    return candidates.length === 0 ? undefined : harness.run.pick('earlier call', candidates);
  }

  async #burst(verb: Verb, last?: Call): Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const calls: Promise<void>[] = [];
    const largest = harness.tiny('requests.keptPage') === undefined ? 110 : 25;
    for (let count = verb === 'send' ? 6 : run.deal('calls', [4, 8, 16, largest]); count > 0; count--) {
      const kind =
        verb === 'ask' && run.oneIn(count > 1 ? 10 : 2, 'special call')
          ? run.pick('kind', ['fail', 'other', 'other', 'erase'])
          : 'add';
      const fresh = this.#newCall(kind === 'erase' && count > 8 ? 'add' : kind);
      const call = run.oneIn(3, 'repeat') ? this.#withEarlierId(fresh) : fresh;
      if (verb === 'ask' || call.kind !== 'erase') calls.push(this.#call(verb, call));
      if (run.oneIn(count < 8 ? 2 : 8, 'pause')) await harness.sleep(4);
    }
    await Promise.all([...calls, last && this.#call(verb, last)]);
  }

  /** Repeats an earlier call, sometimes with the payload or the handler of a new one. */
  #withEarlierId(fresh: Call): Call {
    const earlier = this.#earlier();
    if (earlier === undefined) return fresh;
    const { value } = (this.#harness.run.oneIn(3, 'other payload') ? fresh : earlier).contents;
    const { kind } = fresh.kind === 'other' && !earlier.release ? fresh : earlier;
    return { id: earlier.id, kind, contents: { ...earlier.contents, value } };
  }

  /** A compensation has the id of its step. With another payload, it is a call of its own. */
  async #compensate(): Promise<void> {
    const { run, system } = this.#harness;
    const [step, verb] = [this.#newCall('add'), run.pick('verb', ['ask', 'send'])];
    const payloads = [step.contents, this.#newCall('add').contents];
    if (!run.oneIn(4, 'step was lost')) await this.#call(verb, step);
    await runCompensation(system.kernel, step.id, new AbortController().signal, async () => {
      for (let count = 0; count < 3; count++)
        await this.#call(verb, { ...step, contents: run.pick('payload', payloads), isCompensation: true });
    });
  }

  async #erase(): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    const call = this.#newCall('erase');
    await (run.oneIn(2, 'under load') ? this.#burst('ask', call) : this.#call('ask', call));
    // An erase frees only an id that release 0.1 has stored.
    const freed = this.#remembered.has('add 0.1') ? {} : { id: '0.1' };
    if (run.oneIn(2, 'write again')) await this.#call('send', { ...this.#newCall('add'), ...freed });
    await this.#call('ask', {
      ...call,
      contents: run.oneIn(2, 'other payload') ? { ...call.contents, value: 0 } : call.contents,
    });
    await harness.sleep(3 * LAZY_SAVE);
    const stored = [...store.parts.values(), ...store.rows.values().map(({ bytes }) => bytes)];
    run.expect(
      'whether an erased reply is stored',
      stored.some((bytes) => Buffer.from(bytes).includes('secret')),
      false,
    );
  }

  #expire(): Promise<void> {
    this.#harness.setClockForward(this.#harness.run.pick('time', [0.5 * RETENTION, ID_EXPIRY + 1]));
    return this.#inspect();
  }

  async #restart(): Promise<void> {
    await this.#harness.interrupt(this.#harness.run.pick('downtime', [0, 0, 0.9 * RETENTION, RETENTION]));
    this.#startedAt = this.#harness.now();
    if (this.#isDurable) return;
    this.#remembered.clear();
    this.#count = 0;
  }

  async #call(verb: Verb, call: Call): Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const { kind, id: requestId, contents } = call;
    const isOrdered = verb === 'ask' && kind === 'other';
    const predecessor = isOrdered ? this.#earlier() : undefined;
    const isEarly = isOrdered && (predecessor === undefined || predecessor.id.length > 128);
    const options = {
      requestId,
      ...(isOrdered && { [AFTER]: isEarly ? [kind, 'lost'] : [predecessor?.kind, predecessor?.id] }),
    };
    const payload = [contents.bytes, run.pick('representation', this.#representations(contents))];
    const predicted = verb === 'send' && !this.#isDurable ? 'TROUPE_OPTION_INVALID' : this.#apply(verb, call, isEarly);
    const isRepeat = typeof predicted === 'object';
    const isDiscarded = isRepeat && (predicted.contents.bytes > REPLY_BYTES_MAX || predicted.erased);
    const mayBeDiscarded = isRepeat && this.#total.bytes - predicted.before.bytes > REPLY_BYTES_MAX;
    const expected = !isRepeat
      ? predicted
      : verb === 'send'
        ? undefined
        : predicted.reply && (isDiscarded ? DISCARDED : predicted.reply);
    const actual = await harness.outcome(this.#ref[verb][kind](payload, options));
    if (!(mayBeDiscarded && actual === DISCARDED))
      run.expect(`the ${verb} ${kind} ${requestId.slice(-6)}`, actual, expected);
  }

  /** Returns the outcome of a call, or the earlier call that it repeats. */
  #apply(verb: Verb, call: Call, isEarly: boolean): Remembered | string | undefined {
    const { kind, id, contents } = call;
    const step = this.#remembered.get(`${kind} ${id}`);
    const isCompensation = call.isCompensation === true && step !== undefined && step.contents.value !== contents.value;
    const key = `${kind} ${id}${isCompensation ? ' undone' : ''}`;
    const earlier = this.#remembered.get(key);
    if (earlier !== undefined) {
      if (earlier.release !== undefined || earlier.contents.value === contents.value) return earlier;
      return 'TROUPE_ENTITY_REQUEST_ID_CONFLICT';
    }
    if (isEarly) return 'TROUPE_ENTITY_OUT_OF_ORDER';
    if (kind === 'fail') return REQUESTED;
    this.#count = kind === 'erase' ? 0 : this.#count + 1;
    const reply = verb === 'ask' ? replyOf(this.#count, contents.bytes) : undefined;
    this.#remembered.set(key, { ...call, isCompensation, reply, at: this.#harness.now(), before: { ...this.#total } });
    this.#total.ids++;
    this.#total.bytes += 32 + (contents.bytes > REPLY_BYTES_MAX ? 0 : contents.bytes);
    if (kind !== 'erase') return reply;
    if (this.#remembered.get('add 0.1')?.release) this.#remembered.delete('add 0.1');
    for (const each of this.#remembered.values()) each.erased = true;
    return reply;
  }

  /** The record and the archive stay small, and a new id is stored as the format specifies. */
  async #inspect(): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    const call = this.#newCall('add');
    const begin = harness.now();
    await this.#call('ask', call);
    await harness.sleep(4 * LAZY_SAVE);
    const row = store.rows.get('Counter/');
    if (row === undefined) return run.expect('whether the entity is durable', false, this.#isDurable);
    const { requests, extras: { archive = [] } = {} } = row;
    const { id, contents } = call;
    const digest = hash('sha256', encodeValue('payload', [contents.bytes, this.#representations(contents)[0]])).slice(
      0,
      12,
    );
    const storedId = id.length > 128 ? `${id.slice(0, 32)}#${hash('sha256', id, 'base64url')}` : id;
    run.expect(
      'the last id and its digest',
      [requests.at(-1)?.[0], requests.at(-1)?.[4]],
      [storedId, Number.parseInt(digest, 16)],
    );
    const idsMax = (harness.tiny('requests.keptInRecord') ?? 64) + (harness.tiny('requests.keptPage') ?? 64);
    if (store.acceptsAnyType) harness.expectBetween('the ids in the record', requests.length, 1, idsMax - 1);
    const isOverdue = (at: number): boolean => Math.max(at, this.#startedAt) + ID_EXPIRY < begin;
    run.expect(
      'the expired ids',
      requests.slice(0, -64).filter(([, , , at = 0]) => isOverdue(at)),
      [],
    );
    run.expect(
      'the expired pages',
      archive.filter(([, expiresAt]) => isOverdue(expiresAt - RETENTION)),
      [],
    );
    if (harness.tiny('request-archive.mergedMax') === undefined)
      harness.expectBetween(
        'the unmerged pages',
        archive.filter(([, , isErased]) => !isErased).length,
        0,
        Math.log2(this.#total.ids) + 2,
      );
    run.expect(
      'the pages, and whether they will expire',
      [store.parts.size, row.dueAt !== undefined],
      [archive.length, archive.length > 0],
    );
    for (const rows of [requests, ...store.parts.values().map(unpack)] as EntityRecord['requests'][]) {
      const replyBytes = rows.slice(-1_024).reduce((sum, [, reply]) => sum + reply.length, 0);
      harness.expectBetween('the bytes of replies', replyBytes, 0, REPLY_BYTES_MAX);
    }
  }
}
