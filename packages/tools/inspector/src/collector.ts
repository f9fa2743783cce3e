/** Collects the events of selected actors from successive readings of a trace. */

import type { SystemTrace, TracedActor, TracedLife, TraceEvent } from '@troupe/actors';
import { causalOrder, STATUS_POLL, type TraceUpdate } from '@troupe/actors/internal';

/** More would make the diagram unreadable, and drawing it would block the main node. */
const EVENTS_MAX = 1_500;
/** Beyond this many selected messages, those without a kept event are forgotten. */
const SELECTED_MAX = 20 * EVENTS_MAX;

/** The inspector's own actors. */
const OWN_TYPES: readonly unknown[] = ['InspectorLoader', 'InspectorGateway'];
/** The labels of the requests with which health checks poll a member. The application may run them too. */
const POLL_LABELS: readonly unknown[] = [STATUS_POLL, 'list-problems'];

export interface Capture extends SystemTrace {
  /** The number of events before the last `EVENTS_MAX`. */
  readonly omitted: number;
  /** The nodes with events that were overwritten before they were read, or were invalid. */
  readonly incomplete: readonly string[];
}

type Matcher = (node: string, actor: TracedActor) => boolean;

const incarnationOf = ({ node, life }: Pick<TraceEvent, 'node' | 'life'>): string => `${node}#${life}`;

/** Whether the event shows that its message reached a handler, or reached its node and needs no handler. */
const isDelivery = ({ kind, message }: TraceEvent): boolean =>
  message !== undefined && kind !== 'send' && (kind !== 'receive' || message.target === undefined);

export class Collector {
  readonly #matches: Matcher;
  /** The ids of the messages that arrived before the recording began on their receiver's node. */
  readonly #arrivedEarlier = new Set<string>();
  readonly #incarnations = new Map<string, TracedLife>();
  /** For each node that has overwritten events, the Lamport time from which its history is complete. */
  readonly #completeFrom = new Map<string, number>();
  /** The ids of the messages that a matching actor has sent or was sent. */
  #selected = new Set<string>();
  /** Events whose message may still be selected at its other end. */
  #undecided: readonly TraceEvent[] = [];
  /** The ids of the messages of polls, and the nodes that are running the handler of a poll. */
  readonly #polls = new Set<string>();
  readonly #polled = new Set<string>();
  #events: TraceEvent[] = [];
  #omitted = 0;
  /** The time of the last event that was omitted. */
  #omittedUntil = -Infinity;

  /**
   * @param earlier The events of a first reading, which precede the recording. A reading does not reach all nodes at the
   * same instant, so one of them may be the receipt of a send in the next reading.
   */
  constructor(earlier: Iterable<TraceEvent>, matches: Matcher) {
    this.#matches = matches;
    for (const { kind, message } of earlier) if (message && kind !== 'send') this.#arrivedEarlier.add(message.id);
  }

  /** Call it before the first `add` of each reading. */
  beginReading(incarnations: TraceUpdate['incarnations']): void {
    for (const { isCut, ...known } of incarnations) {
      this.#incarnations.set(incarnationOf(known), { ...known, recorded: 0, dropped: 0, refused: 0 });
      if (isCut) this.#completeFrom.set(known.node, Infinity);
    }
  }

  /** Takes the next events of a reading. */
  add(events: readonly TraceEvent[]): void {
    const fresh: TraceEvent[] = [];
    for (const event of events) {
      const { kind, node, lamport, message } = event;
      if (this.#completeFrom.get(node) === Infinity) this.#completeFrom.set(node, lamport);
      if (this.#isOfPoll(event)) {
        if (message !== undefined) this.#polls.add(message.id);
      } else if (kind !== 'send' || !this.#arrivedEarlier.has(message?.id as string)) fresh.push(event);
    }
    // A reply names only one actor on each node, so the events of a message are selected together.
    for (const event of fresh) if (event.message && this.#isOfMatch(event)) this.#selected.add(event.message.id);
    const candidates = [...this.#undecided, ...fresh];
    const received = new Set(candidates.map(({ kind, message }) => kind === 'receive' && message?.id));
    const isReplyInFlight = ({ message }: TraceEvent): boolean =>
      (message?.frame === 'reply' || message?.frame === 'failure') && !received.has(message.id);
    // A send can appear one reading later than its receipt.
    this.#undecided = [...this.#undecided.filter(isReplyInFlight).slice(-EVENTS_MAX), ...fresh].filter(
      (event) => !this.#isSelected(event),
    );
    this.#events = [...this.#events, ...candidates.filter((event) => this.#isSelected(event))].filter(
      ({ message }) => message === undefined || !this.#polls.has(message.id),
    );
    if (this.#events.length > EVENTS_MAX || this.#omitted > 0) this.#shorten();
  }

  /** Keeps the latest events of all nodes. A send is dropped with its receipt, or it would look undelivered. */
  #shorten(): void {
    const { length } = this.#events.sort((a, b) => a.at - b.at);
    const older = this.#events.findLastIndex(({ at }) => at < this.#omittedUntil) + 1;
    const dropped = this.#events.splice(0, Math.max(older, length - EVENTS_MAX));
    this.#omittedUntil = Math.max(this.#omittedUntil, dropped.at(-1)?.at ?? -Infinity);
    const arrived = new Set(dropped.flatMap(({ kind, message }) => (kind === 'send' ? [] : (message?.id ?? []))));
    this.#events = this.#events.filter(({ kind, message }) => kind !== 'send' || !arrived.has(message?.id as string));
    this.#omitted += length - this.#events.length;
    if (this.#selected.size > SELECTED_MAX)
      this.#selected = new Set(this.#events.flatMap(({ message }) => message?.id ?? []));
  }

  /** @param damaged the nodes of which an invalid event was skipped */
  finish(damaged: Iterable<string> = []): Capture {
    const delivered = new Set(this.#events.filter(isDelivery).map(({ message }) => message?.id));
    // If the receiver may have overwritten the delivery, the message would falsely look lost or in flight.
    const hasUnknownFate = ({ kind, node, peer = node, lamport, message }: TraceEvent): boolean =>
      (kind === 'send' || kind === 'receive') &&
      lamport < (this.#completeFrom.get(kind === 'send' ? peer : node) ?? 0) &&
      !delivered.has(message?.id);
    const known = this.#events.filter((event) => !hasUnknownFate(event));
    const histories = [...Map.groupBy(known, incarnationOf).values()].map((events) => ({
      node: (events[0] as TraceEvent).node,
      events: events.sort((a, b) => a.lamport - b.lamport),
      isCut: false,
    }));
    // An event has the start time of its batch, which can precede the send that it follows.
    let at = -Infinity;
    return {
      lives: [...this.#incarnations.values()],
      events: causalOrder(histories, true).map((event) => ({ ...event, at: (at = Math.max(at, event.at)) })),
      omitted: this.#omitted,
      incomplete: [...new Set([...this.#completeFrom.keys(), ...damaged])],
    };
  }

  /** Whether the event is of the inspector's own actors, of a handler that answers a poll, or of its reply. */
  #isOfPoll({ kind, node, label, actor, message }: TraceEvent): boolean {
    if (POLL_LABELS.includes(label)) this.#polled.add(node);
    else if (kind !== 'send' && kind !== 'end') this.#polled.delete(node);
    const isAnswering = this.#polled.has(node) && message?.frame !== 'tell';
    if (kind === 'end') this.#polled.delete(node);
    return isAnswering || OWN_TYPES.includes(actor?.type) || OWN_TYPES.includes(message?.target?.type);
  }

  #isOfMatch({ kind, node, peer = node, actor, message, text }: TraceEvent): boolean {
    // The message that starts a node names no actor, and concerns all.
    if (kind === 'start' || (message?.frame === 'control' && text === 'start')) return true;
    if (actor !== undefined && this.#matches(node, actor)) return true;
    return message?.target !== undefined && this.#matches(kind === 'send' ? peer : node, message.target);
  }

  #isSelected(event: TraceEvent): boolean {
    if (event.message !== undefined) return this.#selected.has(event.message.id);
    return event.actor === undefined || this.#isOfMatch(event);
  }
}
