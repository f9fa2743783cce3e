/** Fills an inbox, and lists, retries, discards and erases the messages that have failed. */
import type { SetAsideMessage } from '@troupe/entity';
import { REQUESTED } from '../model/durable/part.ts';
import { collect } from '../model/run.ts';
import { type Harness, SLACK, type Workload } from './harness.ts';
import { type Code, type Payload, Programmable } from './programmable.ts';

interface State {
  readonly applied: number[];
}

const SENDER = { type: 'Mailbox', key: '\ud800' };
/** Three such messages fill an inbox, and two fill the space for set-aside messages of a store without collections. */
const LARGE = 400_000;

export class Inboxes implements Workload {
  readonly steps: number = 19;
  readonly expectedLogs: RegExp = /could not be delivered/;
  readonly operations: Workload['operations'] = {
    'send messages that fail': [5, () => this.#sendFailing()],
    'resolve a message': [8, () => this.#resolve()],
    'erase the messages': [2, () => this.#erase()],
    'fill the inbox': [1, () => this.#fill()],
    'block the inbox': [1, () => this.#block()],
    restart: [2, () => this.#harness.interrupt()],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<State>;
  #setAside: Pick<SetAsideMessage, 'kind' | 'payload' | 'from' | 'error'>[] = [];
  #applied: number[] = [];
  /** What the handler of a failed message does when it is retried. */
  #fix: Code<State> | undefined;

  constructor(harness: Harness) {
    this.#harness = harness;
    harness.store.hasCollections = !harness.run.oneIn(3, 'no collections');

    this.#entity = new Programmable<State>(harness, SENDER.type, { init: () => ({ applied: [] }) });
  }

  async verify(): Promise<void> {
    const { run, store } = this.#harness;
    await this.#harness.sleep(2 * SLACK);
    const { count = 0, messages = [] } = store.rows.get('Mailbox/')?.extras?.setAside ?? {};
    const stored = messages.length + (await store.items('Mailbox', '')).length;
    run.expect('the stored set-aside messages', [count, stored], [this.#setAside.length, this.#setAside.length]);
    const bytes = messages.reduce((sum, [, { length }]) => sum + length, 0);
    this.#harness.expectBetween('their bytes in the record', bytes, 0, store.hasCollections ? 2 ** 15 : 2 ** 20);
    run.expect('the applied messages', this.#entity.saved('')?.applied ?? [], this.#applied);
    const listed = (await this.#list()).map(({ kind, payload, from, error }) => ({ kind, payload, from, error }));
    run.expect('the set-aside messages', listed, this.#setAside);
  }

  #list(key = ''): Promise<SetAsideMessage[]> {
    return collect(this.#harness.entities.setAside(this.#entity.definition, { key }));
  }

  #send(key: string, payload: Payload, signal?: AbortSignal): Promise<unknown> {
    return this.#harness.outcome(this.#entity.ref(key).send.write(payload, signal && { signal }));
  }

  #failing(error: Error, bytes: number): Payload {
    return this.#entity.payload(
      (...args) => (this.#fix ? this.#fix(...args) : Promise.reject(error)),
      new Uint8Array(bytes),
    );
  }

  async #sendFailing(): Promise<void> {
    const [{ run }, entity] = [this.#harness, this.#entity];
    const from = run.pick('sender', [undefined, SENDER]);
    for (const bytes of run.several(3, () => run.deal('bytes', [0, 0, 200, 20_000, 33_000]))) {
      const [code, message] = [
        run.pick('code', [undefined, 'BROKEN']),
        REQUESTED.padEnd(run.pick('length', [0, 0, 2_000])),
      ];
      const payload = this.#failing(Object.assign(new RangeError(message), code && { code }), bytes);
      this.#setAside.push({
        kind: 'write',
        payload,
        from,
        error: { name: 'RangeError', message: message.slice(0, 1_024), code },
      });
      await (from
        ? entity.write(from.key, (_state, ctx) => ctx.tell(entity.ref('')).write(payload))
        : this.#send('', payload));
    }
  }

  async #resolve(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run, entities } = harness;
    const listed = await this.#list();
    if (listed.length === 0)
      return run.expect('an unknown id', await entities.retry(entity.definition, '', 'none'), false);
    const [index, { id, error }] = run.pick('message', [...listed.entries()]);
    const fate = run.deal('resolution', ['discard', 'discard', 'succeed', 'succeed', 'fail', 'erase', 'time out']);
    const method = fate === 'discard' ? fate : 'retry';
    if (fate !== 'fail') this.#fix = ({ applied }, ctx) => (fate === 'erase' ? ctx.erase() : applied.push(index));
    const blocker = fate === 'time out' && entity.write('', (_state, ctx) => ctx.sleep(300));
    const outcome = await harness.outcome(entities[method](entity.definition, '', id, { timeout: 100 }));
    await blocker;
    this.#fix = undefined;
    if (fate === 'fail') return run.expect('a failed retry', `${outcome}`.trim(), error.code ?? REQUESTED);
    if (fate === 'time out') return run.expect('a retry behind a slow handler', outcome, 'TROUPE_ASK_TIMEOUT');
    if (fate === 'erase') return this.#expectErase(outcome, listed.length > 1);
    run.expect(method, [outcome, await entities[method](entity.definition, '', id)], [true, false]);
    this.#setAside.splice(index, 1);
    if (fate === 'succeed') this.#applied.push(index);
  }

  async #erase(): Promise<void> {
    const { run } = this.#harness;
    for (const discardSetAside of run.several(3, () => run.deal('discardSetAside', [undefined, false, true]))) {
      const options = discardSetAside === undefined ? undefined : { discardSetAside };
      const outcome = await this.#entity.write('', (_state, ctx) => ctx.erase(options) ?? true);
      this.#expectErase(outcome, this.#setAside.length > 0 && !discardSetAside);
    }
  }

  #expectErase(outcome: unknown, isProtected: boolean): void {
    this.#harness.run.expect('an erase', outcome, isProtected ? 'TROUPE_ENTITY_HAS_SET_ASIDE' : true);
    if (isProtected) return;
    [this.#setAside, this.#applied] = [[], []];
    this.#harness.run.expect(
      'whether it may have items',
      this.#harness.store.rows.get('Mailbox/')?.extras?.hasItems,
      undefined,
    );
  }

  /** Behind a slow handler, messages are accepted until the inbox is full. The others wait, and keep their order. */
  async #fill(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run } = harness;
    const capacity = harness.tiny('inbox.capacityMessages');
    const [blocker, caller] = [Promise.withResolvers<void>(), new AbortController()];
    const calls = [entity.write('', () => blocker.promise)];
    let accepted = 0;
    const send = (bytes: number, signal?: AbortSignal, isAsk = false): void => {
      const [number, isSlow] = [run.nextId(), run.oneIn(2, 'slow handler')];
      const code: Code<State> = ({ applied }, ctx) => {
        harness.compute();
        applied.push(number);
        return isSlow ? ctx.sleep(3) : undefined;
      };
      const call = isAsk
        ? entity.write('', code, signal && { signal })
        : this.#send('', entity.payload(code, new Uint8Array(bytes)), signal);
      calls.push(
        call.then((outcome) => run.expect(`the call ${++accepted}`, outcome, signal && 'TROUPE_ASK_CANCELLED')),
      );
      if (signal === undefined) this.#applied.push(number);
    };
    for (let count = 0; count < (capacity ?? 3); count++) send(capacity ? 0 : LARGE);
    run.several(6, () => send(0, run.oneIn(3, 'cancelled') ? caller.signal : undefined, run.oneIn(3, 'ask')));
    await harness.sleep(2 * SLACK);
    run.expect('the accepted messages', accepted, capacity ?? 3);
    run.expect('a list beside the handler', (await this.#list()).length, this.#setAside.length);
    caller.abort();
    await harness.sleep();
    blocker.resolve();
    for (let count = 0; count < 3; count++) await harness.sleep(2).then(() => send(0));
    await Promise.all(calls);
    await harness.sleep(50);
  }

  /** Without space to set it aside, a failed message stays first in the inbox. */
  async #block(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run, store, entities } = harness;
    if (store.hasCollections) return;
    const [key, expected] = [`${run.nextId()}`, [] as number[]];
    for (let count = 0; count < 3; count++) await this.#send(key, this.#failing(new Error(REQUESTED), LARGE));
    await harness.sleep();
    const message = (number: number, bytes: number): Payload =>
      entity.payload(({ applied }) => applied.push(number), new Uint8Array(bytes));
    for (let length = 1; length < 4; length++) {
      const isFull = length >= Math.min(3, harness.tiny('inbox.capacityMessages') ?? 3);
      run.expect(
        'a send to a blocked inbox',
        await this.#send(key, message(length, LARGE)),
        isFull ? 'TROUPE_MAILBOX_FULL' : undefined,
      );
      if (!isFull) expected.push(length);
    }
    await entity.write(SENDER.key, (_state, ctx) => ctx.tell(entity.ref(key)).write(message(0, 0)));
    const [first, ...rest] = await this.#list(key);
    await entities.discard(entity.definition, key, first?.id as string);
    await harness.sleep();
    const { inbox } = store.rows.get(`Mailbox/${key}`)?.extras ?? {};
    run.expect(
      'a blocked entity',
      [entity.saved(key), rest.length, inbox?.length],
      [undefined, 1, 1 + expected.length],
    );
    await harness.sleep(60_000);
    run.expect('the messages after the block', entity.saved(key)?.applied, [...expected, 0]);
  }
}
