/**
 * Entities tell each other over a link that loses, delays and replays deliveries. Each state counts the messages that
 * it has sent and received, so every handler can check that its message is the next one, whichever saves have failed.
 */
import { messageRetries } from '@troupe/entity/extension';
import { type Delivery, routerFor, type StoreReader, shardOfId, unsentMessages } from '@troupe/entity/internal';
import { REQUESTED } from '../model/durable/part.ts';
import { collect } from '../model/run.ts';
import { DAY, type Harness, LAZY_SAVE, SLACK, type Workload } from './harness.ts';
import { Programmable } from './programmable.ts';
import { ID_EXPIRY } from './request-ids.ts';

interface State {
  readonly sent: number[];
  readonly received: number[];
}

type Request = Parameters<ReturnType<typeof routerFor>['call']>[0];
type LinkFault = 'lost request' | 'lost receipt' | 'late request' | 'late receipt' | 'nonsense' | 'stale';

const RETRY = { min: 50, max: 30_000 };
const FAULTS: readonly LinkFault[] = ['lost request', 'lost receipt', 'late request', 'late receipt', 'nonsense'];

/** Senders in one shard share a floor at their receiver, which can make a message stale. */
function newKeys(): string[] {
  const keys = ['\ud800', 'a/"'];
  for (let key = 0; keys.length < 5; key++) if (shardOfId(`Peer/${key}`) === 0) keys.push(`${key}`);
  return keys;
}

export class Deliveries implements Workload {
  readonly steps: number = 14;
  readonly expectedLogs: RegExp = /could not be delivered/;
  readonly operations: Workload['operations'] = {
    'tell without faults': [3, () => this.#promptly()],
    'tell with faults': [4, () => this.#withFaults()],
    'tell an unreachable entity': [2, () => this.#backOff()],
    'tell a slow entity': [1, () => this.#congest()],
    'tell an entity with a higher floor': [1, () => this.#renumber()],
    'tell from passing senders': [1, () => this.#prune()],
    'replay deliveries': [1, () => this.#replay()],
    'tell an entity without a state': [1, () => this.#expire()],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<State>;
  readonly #keys = newKeys();
  readonly #transmissions: { readonly at: number; readonly request: Request; receipt?: unknown }[] = [];
  #fault: ((to: string) => LinkFault | undefined) | undefined;
  /** The saved attempts of the handled messages. A repeated delivery may have ended its receiver's thread before. */
  readonly #retries = new Set<number>();
  #inFlight = 0;

  constructor(harness: Harness) {
    const { run, store } = (this.#harness = harness);
    const zeros = (): number[] => this.#keys.map(() => 0);
    store.acceptsAnyType = !run.oneIn(5, 'no attachments');
    this.#entity = new Programmable(harness, 'Peer', {
      init: () => ({ sent: zeros(), received: zeros() }),
      idle: run.pick('idle', [20_000, 20_000, 400]),
    });
    // An entity with stored messages has a time at which it is woken to recover them.
    store.onSave = ({ key, dueAt = 0 }) => {
      const { outbox, inbox, attachments } = store.rows.get(`Peer/${key}`)?.extras ?? {};
      if ((outbox ?? inbox ?? attachments) === undefined || outbox?.failures) return;
      harness.expectBetween('the time until a recovery', dueAt - harness.now(), 0, RETRY.max);
    };
    harness.onSystem = () => {
      const router = routerFor(harness.system.kernel, 'Peer');
      const call = router.call.bind(router);
      router.call = (request, signal) =>
        (request.payload as Delivery)?.op === 'deliver'
          ? this.#transmit(request, () => call(request))
          : call(request, signal);
    };
  }

  async verify(): Promise<void> {
    const { run, store } = this.#harness;
    this.#expectDelivered();
    this.#retries.clear();
    await this.#harness.sleep(2 * LAZY_SAVE);
    run.expect('the entities with stored messages', [this.#unfinished(), store.parts.size], [[], 0]);
  }

  async finish(): Promise<void> {
    const harness = this.#harness;
    for (const key of this.#keys) await this.#entity.write(key, (_state, ctx) => ctx.erase());
    await harness.interrupt(DAY);
    await harness.sleep(100);
    harness.run.expect('the records a day after erasing', [...harness.store.rows.keys()], []);
  }

  async #transmit<T extends { value: unknown }>(request: Request, call: () => Promise<T>): Promise<T> {
    const harness = this.#harness;
    const { timers } = harness.system.kernel;
    const delay = (): Promise<void> => new Promise((resolve) => timers.after(150, resolve));
    const [fault, transmission] = [this.#fault?.(request.key), { at: harness.now(), request }];
    this.#transmissions.push(transmission);
    if (fault === 'lost request') throw new Error(REQUESTED);
    if (fault === 'nonsense' || fault === 'stale') return { value: fault } as T;
    this.#inFlight++;
    if (fault === 'late request') await delay();
    const reply = await call();
    if (fault === 'lost receipt') throw new Error(REQUESTED);
    if (fault === 'late receipt') await delay();
    this.#inFlight--;
    Object.assign(transmission, { receipt: reply.value });
    return reply;
  }

  #unfinished(): string[] {
    return [...this.#harness.store.rows].flatMap(([id, { extras }]) =>
      (extras?.outbox ?? extras?.inbox ?? extras?.attachments) ? [id] : [],
    );
  }

  #expectDelivered(): void {
    const states = this.#keys.map((key) => this.#entity.saved(key));
    this.#harness.run.expect(
      'the messages that have been applied',
      states.map((_, from) => states.map((state) => state?.received[from] ?? 0)),
      states.map((state) => states.map((_, to) => state?.sent[to] ?? 0)),
    );
  }

  #pick(): number {
    return this.#harness.run.choose('entity', this.#keys.length);
  }

  /** @param fails Whether the handler returns a value that cannot be sent, so that its commit fails. */
  #tell(from: number, receivers: readonly number[], bytes = 0, fails = false): Promise<unknown> {
    const [{ run }, entity] = [this.#harness, this.#entity];
    return entity.write(this.#keys[from] as string, ({ sent }, ctx) => {
      for (const [index, to] of receivers.entries()) {
        const number = ++(sent[to] as number);
        const payload = entity.payload(
          ({ received }, receiver) => {
            run.expect(`the message from ${from} to ${to}`, [number, fails], [++(received[from] as number), false]);
            this.#retries.add(messageRetries(receiver));
            return this.#fault && run.oneIn(4, 'slow receiver') ? receiver.sleep(5) : undefined;
          },
          new Uint8Array(index === 0 ? bytes : 0),
        );
        ctx.tell(entity.definition, this.#keys[to] as string).write(payload);
      }
      return fails ? () => {} : undefined;
    });
  }

  #tellSome(fails = false): Promise<unknown> {
    const { run, store } = this.#harness;
    const bytes = store.acceptsAnyType && run.oneIn(16, 'large tell') ? 2 ** 19 : run.pick('bytes', [0, 0, 300]);
    return this.#tell(
      this.#pick(),
      run.several(7, () => this.#pick()),
      bytes,
      fails,
    );
  }

  async #promptly(): Promise<void> {
    const harness = this.#harness;
    const { length } = this.#transmissions;
    const failures = harness.run.several(5, () => harness.run.oneIn(5, 'failing commit'));
    const replies = await Promise.all(failures.map((fails) => this.#tellSome(fails)));
    harness.run.expect(
      'the replies',
      replies,
      failures.map((fails) => (fails ? 'TROUPE_VALUE_REFUSED' : undefined)),
    );
    await harness.sleep(40);
    const sent = this.#transmissions.slice(length);
    // Entities whose outboxes and inboxes are both full can wait for each other until the backpressure times out.
    const mayStall = harness.tiny('outbox.backpressureBytes') !== undefined;
    if (mayStall || sent.some(({ receipt }) => receipt === 'stale')) return await this.#drain();
    const repeated = sent.filter(
      ({ request, receipt }) => (request.payload as Delivery).isRepeated || receipt !== 'accepted',
    );
    harness.run.expect('the rejected or repeated deliveries', [repeated, this.#retries.has(1)], [[], false]);
  }

  async #withFaults(): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    const [calls, unreachable] = [[] as Promise<unknown>[], this.#keys[this.#pick()]];
    const lasting = run.pick('lasting fault', [undefined, ...FAULTS]);
    this.#fault = (to) =>
      to === unreachable ? lasting : run.oneIn(5, 'link fault') ? run.deal('fault', FAULTS) : undefined;
    store.latency = run.pick('latency', [0, 4]);
    if (run.oneIn(3, 'failing store')) store.failRandomly(12);
    for (let count = 0; count < 8; count++) {
      calls.push(this.#tellSome(run.oneIn(8, 'failing commit')));
      await harness.sleep(run.choose('pause', 20));
    }
    store.fault = undefined;
    await this.#compareUnsent();
    if (run.oneIn(2, 'restart')) await harness.interrupt();
    [this.#fault, store.latency] = [undefined, 0];
    await Promise.all([...calls, this.#tellSome()]);
    await this.#drain();
  }

  /** The check before a deployment finds each stored message. */
  async #compareUnsent(): Promise<void> {
    const { run, store } = this.#harness;
    const parts = new Map(store.parts);
    const reader = { record: async ({ key }) => parts.get(key) } as StoreReader;
    for (const [id, row] of [...store.rows]) {
      const { messages = [], attached = [] } = row.extras?.outbox ?? {};
      const count = attached.reduce((sum, range) => sum + range[2], messages.length);
      const found = await collect(unsentMessages(reader, { type: 'Peer', key: id.slice('Peer/'.length) }, row));
      run.expect('the unsent messages', found, new Array(count).fill(['Peer', 'write']));
    }
  }

  /** Waits for the retries, without a call that would activate an entity. */
  async #drain(): Promise<void> {
    for (let waited = 0; waited < 3 * RETRY.max && this.#unfinished().length > 0; waited += 500)
      await this.#harness.sleep(500);
  }

  async #backOff(): Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const [{ length }, to, count] = [this.#transmissions, this.#pick(), run.pick('failures', [3, 7, 11])];
    const receivers = run.several(2, () => to);
    const restartAt = 3 + run.choose('restart', count);
    this.#fault = () => 'lost request';
    await this.#tell(this.#pick(), receivers);
    for (let failures = 0; failures < count; failures++) {
      const last = this.#transmissions.at(-1)?.at ?? 0;
      const dueAt = last + Math.min(RETRY.min * 2 ** failures, RETRY.max);
      if (failures === restartAt) await harness.interrupt();
      await harness.sleep(dueAt + SLACK - harness.now());
      const sent = this.#transmissions.slice(length + (failures + 1) * receivers.length);
      const isOnTime = sent.map(({ at, request }) => at >= dueAt && (request.payload as Delivery).isRepeated);
      run.expect(
        `the deliveries after ${failures + 1} failures`,
        isOnTime,
        receivers.map(() => true),
      );
    }
    this.#fault = undefined;
    await this.#drain();
    if (!this.#transmissions.slice(length).some(({ receipt }) => receipt === 'stale'))
      run.expect('the saved attempts', [...this.#retries], [1]);
  }

  /** Stale messages are sent again with higher sequences. */
  async #renumber(): Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const [{ length }, to, rounds] = [this.#transmissions, this.#pick(), run.choose('rounds', 3)];
    this.#fault = () => 'stale';
    await this.#tell(
      this.#pick(),
      run.several(7, () => to),
    );
    await harness.sleep(RETRY.min * 2 ** rounds + 2 * SLACK);
    const firsts = this.#transmissions
      .slice(length)
      .map(({ request }) => request.payload as Delivery)
      .filter(({ previous }) => previous === undefined);
    harness.expectBetween(
      'the sequences of the first message',
      new Set(firsts.map(({ sequence }) => sequence[1])).size,
      2,
      10,
    );
    this.#fault = undefined;
    await this.#drain();
  }

  /** A sender's handlers wait while its outbox is large and shrinking, but not for a receiver that is down. */
  async #congest(): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    const [from, isDown] = [this.#pick(), run.oneIn(2, 'receiver is down')];
    const to = (from + 1) % this.#keys.length;
    const bytes = (harness.tiny('outbox.backpressureBytes') ?? 2 ** 19) / 2;
    this.#fault = () => (isDown ? 'lost request' : 'late receipt');
    this.#inFlight = 0;
    const begin = harness.now();
    await Promise.all([this.#tell(from, [to], bytes), this.#tell(from, [to, to, to, to, to, to], bytes)]);
    harness.expectBetween('the deliveries in flight', this.#inFlight, 0, harness.tiny('outbox.inFlight') ?? 7);
    await this.#entity.write(this.#keys[from] as string, () => {});
    if (harness.tiny('tells.inlineBytesMax') === undefined || !store.acceptsAnyType)
      harness.expectBetween('the wait of a handler', harness.now() - begin, 150, isDown ? 5_000 : 640);
    this.#fault = undefined;
    await this.#drain();
  }

  /** A receiver forgets the senders that have nothing left to repeat. */
  async #prune(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const [key, count] = [`popular ${harness.run.nextId()}`, 6 + harness.run.choose('senders', 3)];
    for (let index = 0; index < count; index++) {
      await entity.write(`${key} ${index}`, (_state, ctx) => ctx.tell(entity.ref(key)).write(entity.payload(() => {})));
      await harness.sleep(LAZY_SAVE);
    }
    const { marks = [], floors } = harness.store.rows.get(`Peer/${key}`)?.extras ?? {};
    const prunes = harness.tiny('marks.pruningStep') !== undefined;
    harness.run.expect(
      'whether marks have become floors',
      [marks.length < count, floors !== undefined],
      [prunes, prunes],
    );
  }

  /** A former owner of a sender can repeat any delivery. */
  async #replay(): Promise<void> {
    const { run, system } = this.#harness;
    const earlier = this.#transmissions.filter(({ request }) => this.#keys.includes(request.key));
    for (let count = Math.min(earlier.length, 25); count > 0; count--)
      await routerFor(system.kernel, 'Peer').call(run.pick('delivery', earlier).request);
  }

  /** Such an entity keeps its record for a day, and for as long as a sender can repeat a message. */
  async #expire(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run, store } = harness;
    const [key, isAcknowledged] = [`blank ${run.nextId()}`, run.oneIn(2, 'acknowledged')];
    let handled = 0;
    const expectAfter = async (downtime: number, hasRecord: boolean, uptime = 100): Promise<void> => {
      await harness.sleep(2 * LAZY_SAVE);
      await harness.interrupt(downtime);
      await harness.sleep(uptime);
      run.expect('the record and the handled messages', [store.rows.has(`Peer/${key}`), handled], [hasRecord, 1]);
    };
    this.#fault = () => (isAcknowledged ? undefined : 'lost receipt');
    await entity.write(`sender of ${key}`, (_state, ctx) =>
      ctx.tell(entity.ref(key)).write(entity.payload(() => handled++)),
    );
    await expectAfter(DAY - 60_000, true);
    await expectAfter(60_000, !isAcknowledged);
    this.#fault = undefined;
    await this.#drain();
    // A call can arrive while the entity checks its senders.
    const repeatable = entity.payload(() => handled++);
    const send = (): Promise<void> => entity.ref(key).send.write(repeatable, { requestId: 'late' });
    store.latency = 10;
    await harness.restart(DAY);
    handled = 0;
    for (const pause of [run.choose('pause', 20), 200]) await harness.sleep(pause).then(send);
    store.latency = 0;
    await expectAfter(DAY, false, ID_EXPIRY);
  }
}
