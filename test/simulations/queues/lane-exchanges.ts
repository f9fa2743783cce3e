/** Plays consumers that talk to a queue's entity, and checks each reply against the reference. */
import { decodeSaved } from '@troupe/entity/internal';
import type { QueueRef } from '../../../packages/applications/queue/src/entity/queue-entity.ts';
import type { Exchange, Outcome, Reply } from '../../../packages/applications/queue/src/lanes/dispatch.ts';
import type { Run } from '../model/run.ts';
import {
  byDelivery,
  CRASHES_MAX,
  isSuspect,
  type Message,
  type ReferenceLane,
  SUSPECT_DELAY,
} from './reference-lane.ts';

/** A generous bound for the delay of a consumer whose thread cannot take the suspect that is due. */
const WITHHELD_DELAY_MAX = 3_000;

export class PlayedConsumer {
  readonly lane: ReferenceLane;
  readonly #run: Run;
  readonly #thread: string;
  /** The messages that it has received, by position. Their lease may have ended. */
  readonly #received = new Map<number, Message>();
  #incarnation = 0;
  #number: number | undefined = undefined;
  #last: Exchange | undefined = undefined;

  constructor(run: Run, lane: ReferenceLane, thread: string) {
    this.#run = run;
    this.lane = lane;
    this.#thread = thread;
  }

  get hasLease(): boolean {
    return this.lane.leases.has(this.#number as number);
  }

  /** Replaces the consumer, either on the same thread or after a crash of the thread. */
  async join(ref: QueueRef, hasCrashed: boolean): Promise<number> {
    const { lane } = this;
    const [thread, incarnation] = [this.#thread, `${(this.#incarnation += Number(hasCrashed))}`];
    const former = [...lane.leases.values()].filter(
      (each) => each.thread === thread && each.incarnation !== incarnation,
    );
    for (const lease of former)
      Object.assign(lease, { expiresAt: Math.min(lease.expiresAt, lane.now + SUSPECT_DELAY), canExtend: false });
    const { consumer, delay } = await ref.ask.join({ lane: lane.source.lane, thread, incarnation });
    this.#run.expect(
      'a join',
      [delay, consumer > Math.max(this.#number ?? 0, ...lane.leases.keys())],
      [former.length > 0 ? SUSPECT_DELAY : 0, true],
    );
    this.#received.clear();
    this.#last = undefined;
    return (this.#number = consumer);
  }

  /** @param isPlain Whether a message needs no clean-up. */
  async exchange(ref: QueueRef, isPlain: (message: Message) => boolean): Promise<{ consumer: number; reply: Reply }> {
    const [run, { lane }] = [this.#run, this];
    const consumer = this.#number ?? (await this.join(ref, false));
    const request = (run.oneIn(10, 'repeated') && this.#last) || this.#request(consumer, isPlain);
    const lost = request.kept.filter((position) => !lane.leases.get(consumer)?.messages.has(position));
    const held = lane.settle((this.#last = request));
    const cancelled = [...held].filter(([, { isCancelled }]) => isCancelled).map(([position]) => position);
    const { least, most } = lane.allowance();
    const reply = await ref.ask.exchange(request);
    const allowed = reply.isThrottled ? Math.max(least, Math.min(most, reply.positions.length)) : most;
    this.#deliver(
      reply,
      held,
      lane.isPaused ? 0 : Math.max(0, Math.min(request.wanted, allowed)),
      request.wantsSuspect,
    );
    const { thread, incarnation, lease: duration } = request;
    if (held.size > 0)
      lane.leases.set(consumer, {
        thread,
        incarnation,
        messages: held,
        duration,
        expiresAt: lane.now + duration,
        canExtend: true,
      });
    run.expect(
      'the lost, cancelled and held messages',
      [reply.lost, new Set(reply.cancelled), reply.held],
      [lost, new Set(cancelled), held.size],
    );
    this.#verifyTiming(request, reply, reply.positions.length >= allowed);
    for (const position of lost) this.#received.delete(position);
    return { consumer, reply };
  }

  #request(consumer: number, isPlain: (message: Message) => boolean): Exchange {
    const run = this.#run;
    const [completed, kept, outcomes] = [[] as number[], [] as number[], [] as Outcome[]];
    for (const [position, message] of this.#received) {
      // Some messages never finish, so they become suspects.
      const hangs = message.payload.startsWith('!') && !run.oneIn(12, 'recovers');
      const end = hangs ? 'keep' : run.pick('end', ['complete', 'complete', 'fail', 'fail', 'keep', 'keep', 'return']);
      if (end === 'keep') kept.push(position);
      else this.#received.delete(position);
      if (end === 'complete' && isPlain(message)) completed.push(position);
      else if (end === 'complete') outcomes.push({ position, error: undefined });
      if (end !== 'fail') continue;
      const error = { name: 'Error', message: 'failed', code: `E${run.nextId()}` };
      const kind = run.pick('failure', [{}, {}, { isFinal: true }, { isDeferral: true }]);
      outcomes.push({
        position,
        error,
        isFinal: false,
        delay: run.pick('delay', [undefined, undefined, 0, 300]),
        ...kind,
      });
    }
    return {
      ...{
        lane: this.lane.source.lane,
        thread: this.#thread,
        incarnation: `${this.#incarnation}`,
        consumer,
        completed,
        outcomes,
        kept,
      },
      wanted: run.pick('wanted', [0, 1, 2, 3, 8]),
      wantsSuspect: !run.oneIn(4, 'thread has a suspect'),
      lease: run.pick('lease', [500, 1_000, 5_000]),
    };
  }

  /** A reply may end early because of its size, but must follow the order of delivery. */
  #deliver({ positions, entries }: Reply, held: Map<number, Message>, limit: number, wantsSuspect: boolean): void {
    const [run, { lane }] = [this.#run, this];
    const suspect =
      wantsSuspect && !held.values().some(isSuspect)
        ? lane.timed(true).find(({ dueAt }) => dueAt <= lane.now)
        : undefined;
    const indexOf = ({ id }: Message): number => [...entries, { id }].findIndex((each) => each.id === id);
    const ready =
      suspect?.crashes === CRASHES_MAX - 1
        ? []
        : lane.inState('ready').sort((a, b) => byDelivery(a, b) || indexOf(a) - indexOf(b));
    const least = lane.tombstones.some(({ state }) => state === 'ready') ? 0 : 1;
    const expected = [...(suspect ? [suspect] : []), ...ready].slice(
      0,
      Math.min(limit, Math.max(least, positions.length)),
    );
    run.expect(
      'the delivered messages',
      entries.map(({ id, payload, attempts, crashes, deferrals = 0, context }, index) => [
        id,
        decodeSaved(payload as Uint8Array),
        attempts,
        crashes,
        deferrals,
        context && decodeSaved(context as Uint8Array),
        (positions[index] as number) < 0,
      ]),
      expected.map((each) => [
        each.id,
        each.payload,
        each.attempts,
        each.crashes,
        each.deferrals,
        each.hasContext ? 'context' : undefined,
        each === suspect,
      ]),
    );
    for (const [index, message] of expected.entries()) {
      message.state = 'active';
      lane.grants.push(lane.newGrant);
      for (const map of [held, this.#received]) map.set(positions[index] as number, message);
      if (message.crashes === CRASHES_MAX - 1) run.reached.add('a suspect runs alone');
    }
  }

  /** A consumer is never woken late. It is woken early only after a priority or a cancellation. */
  #verifyTiming({ consumer, wantsSuspect }: Exchange, reply: Reply, isThrottled: boolean): void {
    const [run, { lane }] = [this.#run, this];
    const { now } = lane;
    if (lane.isPaused) return run.expect('the delay in a pause', [reply.delay, reply.isThrottled], [Infinity, false]);
    run.expect('whether a consumer is throttled', reply.isThrottled, isThrottled);
    if (isThrottled)
      return run.expect(
        'whether the delay fits the rate limit',
        reply.delay > 0 && now + reply.delay <= lane.newGrant.latest,
        true,
      );
    const suspectAt = lane.timed(true)[0]?.dueAt ?? Infinity;
    if (suspectAt <= now + SUSPECT_DELAY) run.expect('whether a suspect is announced', reply.hasSuspects, true);
    const dueAt = lane.inState('ready').length > 0 ? 0 : lane.nextDue(consumer);
    const mayBeEarly = lane.tombstones.length > 0 || reply.entries.some(({ priority }) => priority);
    if (reply.dueAt <= dueAt && (mayBeEarly || (reply.dueAt > 0 && lane.cancelledTimes.has(reply.dueAt)))) return;
    const isWithheld = !wantsSuspect && dueAt === suspectAt && dueAt <= now;
    if (isWithheld)
      run.expect('whether a consumer pauses briefly', reply.delay > 0 && reply.delay <= WITHHELD_DELAY_MAX, true);
    else run.expect('the delay of a consumer', reply.delay, Math.max(0, dueAt - now));
  }
}
