/** Collects the events of selected actors from successive readings of a trace, in which new events overwrite old ones. */

import type { SystemTrace, TracedActor, TracedLife, TraceEvent } from '@troupe/actors';
import { causalOrder, STATUS_POLL } from '@troupe/actors/internal';

/** More would make the diagram unreadable, and drawing it would block the main node. */
const EVENTS_MAX = 1_500;

/** The inspector's own actors. */
const OWN_TYPES: readonly unknown[] = ['InspectorLoader', 'InspectorGateway'];
/** The labels of the requests with which health checks poll a member. The application may run them too. */
const POLL_LABELS: readonly unknown[] = [STATUS_POLL, 'list-problems'];

export interface Capture extends SystemTrace {
  /** The number of events before the last `EVENTS_MAX`. */
  readonly omitted: number;
  /** The nodes that overwrote events before they were read. */
  readonly incomplete: readonly string[];
}

type Matcher = (node: string, actor: TracedActor) => boolean;

const incarnationOf = ({ node, life }: TraceEvent | TracedLife): string => `${node}#${life}`;
/** A crash has the Lamport time of the node's last event. All others have their own. */
const keyOf = ({ kind, lamport }: TraceEvent): number => (kind === 'crash' ? -1 : lamport);

export class Collector {
  readonly #matches: Matcher;
  /** The keys of the events in the previous reading, by incarnation. */
  #previous = new Map<string, ReadonlySet<number>>();
  readonly #lives = new Map<string, TracedLife>();
  readonly #incomplete = new Set<string>();
  /** The ids of the messages that a matching actor has sent or was sent. */
  readonly #selected = new Set<string>();
  /** Events whose message may still be selected at its other end. */
  #undecided: readonly TraceEvent[] = [];
  readonly #polls = new Set<string>();
  #events: TraceEvent[] = [];
  #omitted = 0;

  /** @param start The events of this reading precede the recording. */
  constructor(start: SystemTrace, matches: Matcher) {
    this.#matches = matches;
    this.#newIn(start);
    this.#incomplete.clear();
  }

  add(trace: SystemTrace): void {
    const fresh = this.#newIn(trace);
    const polls = new Set(pollsIn(trace.events));
    for (const { message } of polls) if (message !== undefined) this.#polls.add(message.id);
    // A reply names only one actor on each node, so the events of a message are selected together.
    for (const event of fresh) if (event.message && this.#isOfMatch(event)) this.#selected.add(event.message.id);
    const candidates = [...this.#undecided, ...fresh];
    const received = new Set(candidates.map(({ kind, message }) => kind === 'receive' && message?.id));
    const isReplyInFlight = ({ message }: TraceEvent): boolean =>
      (message?.frame === 'reply' || message?.frame === 'failure') && !received.has(message.id);
    // The nodes are read one after another, so a send can appear one reading later than its receipt.
    this.#undecided = [...this.#undecided.filter(isReplyInFlight), ...fresh].filter((each) => !this.#isSelected(each));
    this.#events = [...this.#events, ...candidates.filter((event) => this.#isSelected(event))].filter((event) =>
      event.message === undefined ? !polls.has(event) : !this.#polls.has(event.message.id),
    );
    if (this.#events.length > EVENTS_MAX) this.#shorten();
  }

  /** Keeps the latest events of all nodes. A send is dropped with its receipt, or it would look undelivered. */
  #shorten(): void {
    const { length } = this.#events.sort((a, b) => a.at - b.at);
    const dropped = this.#events.splice(0, length - EVENTS_MAX);
    const arrived = new Set(dropped.flatMap(({ kind, message }) => (kind === 'send' ? [] : (message?.id ?? []))));
    this.#events = this.#events.filter(({ kind, message }) => kind !== 'send' || !arrived.has(message?.id as string));
    this.#omitted += length - this.#events.length;
  }

  finish(): Capture {
    const histories = [...Map.groupBy(this.#events, incarnationOf).values()].map((events) => ({
      node: (events[0] as TraceEvent).node,
      events: events.sort((a, b) => a.lamport - b.lamport),
      isCut: false,
    }));
    // An event has the start time of its batch, which can precede the send that it follows.
    let at = -Infinity;
    return {
      lives: [...this.#lives.values()].map((life) => ({ ...life, dropped: 0 })),
      events: causalOrder(histories, true).map((event) => ({ ...event, at: (at = Math.max(at, event.at)) })),
      omitted: this.#omitted,
      incomplete: [...this.#incomplete],
    };
  }

  /** Returns the events that the previous reading lacked. If the two do not overlap, events were lost in between. */
  #newIn({ lives, events }: SystemTrace): TraceEvent[] {
    const previous = this.#previous;
    const isKnown = (event: TraceEvent): boolean => previous.get(incarnationOf(event))?.has(keyOf(event)) === true;
    const histories = Map.groupBy(events, incarnationOf);
    this.#previous = new Map();
    for (const life of lives) {
      const history = histories.get(incarnationOf(life)) ?? [];
      if (life.refused > 0 || (life.dropped > 0 && !history.some(isKnown))) this.#incomplete.add(life.node);
      this.#lives.set(incarnationOf(life), life);
      this.#previous.set(incarnationOf(life), new Set(history.map(keyOf)));
    }
    return events.filter((event) => !isKnown(event));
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

/** Yields the events of the inspector's own actors, and of the handlers that answer a poll, with their replies. */
function* pollsIn(events: readonly TraceEvent[]): Iterable<TraceEvent> {
  const polled = new Set<string>();
  for (const event of events) {
    const { kind, node, label, actor, message } = event;
    if (POLL_LABELS.includes(label)) polled.add(node);
    else if (kind !== 'send' && kind !== 'end') polled.delete(node);
    const isOwn = OWN_TYPES.includes(actor?.type) || OWN_TYPES.includes(message?.target?.type);
    if (isOwn || (polled.has(node) && message?.frame !== 'tell')) yield event;
    if (kind === 'end') polled.delete(node);
  }
}
