/**
 * Converts the trace of a live system into diagram data.
 *
 * A row is one uninterrupted piece of work on a node, such as receiving a message, running its handler and sending
 * messages. An event joins the previous row only if it follows immediately, so rows imply no ordering or
 * time that was not recorded. A message whose send or receipt is missing from the trace is drawn with an open end, or as
 * lost if a node's crash explains that.
 */
import type { SystemTrace, TracedActor, TracedMessage, TraceEvent } from '@troupe/actors';
import { type NodeId, nodeId } from '@troupe/protocol';
import type { Draft, TracedEvent, TracedSend } from '../trace.ts';
import { incarnationOf, LostMessages } from './lost-messages.ts';
import type { Story } from './story.ts';

/** Options for `liveStory`. */
export interface LiveStoryOptions {
  /** The title of the diagram. By default it states the number of nodes. */
  readonly title?: string;
  /**
   * Whether to draw one lane per node or one per actor. Actor lanes also show messages within a node.
   *
   * @default 'actors' if the system has one node, otherwise 'nodes'
   */
  readonly lanes?: 'nodes' | 'actors';
  /**
   * Whether to include the runtime's own control messages, such as name claims, receptionist updates and watches.
   *
   * @default false
   */
  readonly housekeeping?: boolean;
}

/** The control messages that are shown even without `housekeeping`. */
const SHOWN_CONTROL: ReadonlySet<string> = new Set(['start', 'spawn', 'stop', 'exit', 'down']);

/** A row has one time, so an event that is this much later begins another, in milliseconds. */
const ROW_DURATION_MAX = 1;

/** A row that later events may still join. */
interface Row {
  readonly draft: Draft;
  readonly at: number;
  /** The `actorKey` of the actor whose handler runs in this row, if known yet. */
  actor: string | undefined;
  message: string | undefined;
  /** Whether the sender in this row is the program or the runtime rather than an actor. */
  isAside: boolean;
  hasEnded: boolean;
}

/**
 * Converts the trace of a live actor system into data for `drawForTerminal`, `drawAsHtml` or `drawAsSvg`.
 *
 * @example
 * ```ts
 * // The system was started with `trace: true`.
 * console.log(drawForTerminal(liveStory(system.trace())));
 * ```
 */
export function liveStory(trace: SystemTrace, options: LiveStoryOptions = {}): Story {
  const nodes = new Set(trace.lives.map(({ node }) => node));
  const lanes = options.lanes ?? (nodes.size === 1 ? 'actors' : 'nodes');
  const title = options.title ?? `A system of ${nodes.size} node${nodes.size === 1 ? '' : 's'}`;
  const writer = new DiagramWriter(trace, lanes === 'actors', options.housekeeping === true);
  for (const event of trace.events) writer.take(event);
  return { title, unit: 'ms', events: writer.events, ...(lanes === 'actors' && { lanes }) };
}

class DiagramWriter {
  readonly events: Draft[] = [];
  readonly #byActor: boolean;
  readonly #housekeeping: boolean;
  readonly #startedAt: number;
  readonly #leftOut: number;
  readonly #lost: LostMessages;
  /** Send events, by message id. */
  readonly #sendings = new Map<string, TraceEvent>();
  /** The events at which arrows end in an actor's lane, by message id. */
  readonly #arrivals = new Map<string, TraceEvent>();
  /** The labels of the messages to protocol members, by message id. Only the receiver records them. */
  readonly #labels = new Map<string, string>();
  /** Maps message ids to the numeric ids that diagrams use. */
  readonly #numbers = new Map<string, number>();
  /** The last row of each node incarnation. */
  readonly #rows = new Map<string, Row>();

  constructor({ events, lives }: SystemTrace, byActor: boolean, housekeeping: boolean) {
    this.#byActor = byActor;
    this.#lost = new LostMessages({ events, lives });
    this.#housekeeping = housekeeping;
    this.#startedAt = events.reduce((least, { at }) => Math.min(least, at), Number.POSITIVE_INFINITY);
    this.#leftOut = lives.reduce((sum, { dropped }) => sum + dropped, 0);
    for (const event of events)
      if (event.kind === 'send' && event.message !== undefined) this.#sendings.set(event.message.id, event);
    for (const event of events) if (event.message && isArrival(event)) this.#arrivals.set(event.message.id, event);
    for (const { message, label } of events) if (message && label) this.#labels.set(message.id, label);
  }

  take(event: TraceEvent): void {
    const row = this.#rows.get(incarnationOf(event));
    switch (event.kind) {
      case 'start':
        return this.#start(event);
      case 'crash':
        this.#newRow(event, { kind: 'fault', text: event.text, life: 'crash' });
        return;
      case 'send':
        return this.#send(event, row);
      case 'receive':
        return this.#receive(event);
      case 'begin':
        return this.#begin(event, row);
      case 'end':
        return this.#end(event, row);
      case 'timer':
        this.#newRow(event, { kind: 'timeout', text: `${this.#who(event)}timer ${event.text}` }).actor =
          actorKey(event);
        return;
      case 'spawn':
      case 'stop':
      case 'fail':
      case 'restart':
        return this.#life(event, row);
      case 'node-down':
        this.#newRow(event, { kind: 'other', text: `learns that ${event.peer} is down: ${event.text}` });
        return;
      case 'node-up':
        this.#newRow(event, { kind: 'other', text: `learns that ${event.peer} is up` });
        return;
      default:
        return event.kind satisfies never;
    }
  }

  #start(event: TraceEvent): void {
    const { life, message, peer } = event;
    const restart = life === 1 ? {} : { life: 'restart' as const };
    if (message === undefined) this.#newRow(event, { kind: 'start', text: 'starts', ...restart });
    else
      this.#newRow(event, {
        kind: 'deliver',
        text: life === 1 ? 'start' : `start of incarnation ${life}`,
        received: this.#number(message.id),
        ...(peer === undefined ? {} : { from: nodeId(peer) }),
        ...restart,
      });
  }

  #send(event: TraceEvent, row: Row | undefined): void {
    const { message, peer, node } = event;
    if (message === undefined || peer === undefined || !this.#isShown(message, event.text)) return;
    // Node lanes show only messages between different nodes.
    if (!this.#byActor && peer === node) return;
    const to = this.#lane(this.#arrivals.get(message.id) ?? { node: peer, actor: message.target });
    const text = `${this.#labels.get(message.id) ?? wordsOf(message, event.text)}${this.#byActor ? '' : targetOf(message)}`;
    const isLost = !this.#arrivals.has(message.id) && this.#lost.has(event);
    const sent: TracedSend = { id: this.#number(message.id), to, text, fate: isLost ? 'lost' : 'sent' };
    const key = actorKey(event);
    const isOfThis = key === undefined ? row?.isAside === true : row?.actor === key;
    if (row !== undefined && !row.hasEnded && isOfThis && this.#canJoin(event, row)) row.draft.sent.push(sent);
    else {
      const begun = this.#newRow(event, { kind: 'other', text: `${this.#who(event)}sends` });
      begun.draft.sent.push(sent);
      begun.actor = key;
      begun.isAside = key === undefined;
    }
  }

  #receive(event: TraceEvent): void {
    const { message, peer } = event;
    if (message === undefined) return;
    const sending = this.#sendings.get(message.id);
    const text = sending?.text ?? event.text;
    if (!this.#isShown(message, text)) return;
    if (this.#byActor && !isArrival(event)) return;
    // The message reached a mailbox, and was destroyed there. Its send is drawn as lost.
    if (!this.#arrivals.has(message.id) && this.#lost.precedesCrash(event)) return;
    const row = this.#newRow(event, {
      kind: 'deliver',
      text: `${this.#labels.get(message.id) ?? wordsOf(message, text)}${targetOf(sending?.message ?? message)}`,
      received: this.#number(message.id),
      ...this.#cameFrom(sending, peer),
    });
    row.message = message.id;
  }

  #begin(event: TraceEvent, row: Row | undefined): void {
    const { message, label: text = event.text } = event;
    const key = actorKey(event);
    if (row !== undefined && !row.hasEnded && this.#canJoin(event, row)) {
      const isNext = row.message !== undefined && row.message === message?.id;
      // A timer's message to its own actor joins the timer's row.
      const isTimers = row.draft.kind === 'timeout' && row.actor === key && !this.#byActor;
      if (isNext || isTimers) {
        row.actor = key;
        return;
      }
    }
    const sending = message === undefined ? undefined : this.#sendings.get(message.id);
    const received =
      this.#byActor && message !== undefined
        ? { kind: 'deliver' as const, received: this.#number(message.id), ...this.#cameFrom(sending, undefined) }
        : { kind: 'other' as const };
    const begun = this.#newRow(event, { ...received, text: `${this.#who(event)}${text}` });
    begun.actor = key;
  }

  #end(event: TraceEvent, row: Row | undefined): void {
    if (row !== undefined && row.actor === actorKey(event) && this.#canJoin(event, row)) row.hasEnded = true;
    else this.#newRow(event, { kind: 'other', text: `${this.#who(event)}${event.text} finished` }).hasEnded = true;
  }

  #life(event: TraceEvent, row: Row | undefined): void {
    const { kind, text } = event;
    const words = { spawn: 'starts', stop: 'stops', fail: 'fails', restart: 'restarts' }[kind as 'spawn'];
    const told = `${labelOf(event.actor)} ${words}${text === '' ? '' : `: ${text}`}`;
    if (row !== undefined && !row.hasEnded && this.#canJoin(event, row)) row.draft.told.push(told);
    else this.#newRow(event, { kind: 'other', text: told });
  }

  #newRow(event: TraceEvent, what: Pick<TracedEvent, 'kind' | 'text'> & Partial<TracedEvent>): Row {
    const draft: Draft = {
      index: this.#leftOut + this.events.length,
      at: Math.round((event.at - this.#startedAt) * 10) / 10,
      node: this.#lane(event),
      ...what,
      sent: [],
      told: [],
    };
    this.events.push(draft);
    const row: Row = { draft, at: event.at, actor: undefined, message: undefined, isAside: false, hasEnded: false };
    this.#rows.set(incarnationOf(event), row);
    return row;
  }

  /** Returns whether the event has the row's lane and time. The row is already known to be the node's last. */
  #canJoin(event: TraceEvent, row: Row): boolean {
    return row.draft.node === this.#lane(event) && event.at - row.at < ROW_DURATION_MAX;
  }

  #lane({ node, actor }: { readonly node: string; readonly actor?: TracedActor | undefined }): NodeId {
    return nodeId(this.#byActor && actor !== undefined ? laneOfActor(node, actor) : node);
  }

  /** Returns the actor's name as a prefix, unless the lane already identifies the actor. */
  #who({ actor }: TraceEvent): string {
    if (this.#byActor) return '';
    return actor === undefined ? '' : `${labelOf(actor)}: `;
  }

  #cameFrom(sending: TraceEvent | undefined, peer: string | undefined): { readonly from?: NodeId } {
    if (sending !== undefined) return { from: this.#lane(sending) };
    return peer === undefined ? {} : { from: nodeId(peer) };
  }

  #isShown({ frame }: TracedMessage, text: string): boolean {
    return this.#housekeeping || frame !== 'control' || SHOWN_CONTROL.has(text);
  }

  #number(id: string): number {
    const known = this.#numbers.get(id);
    if (known !== undefined) return known;
    const number = this.#numbers.size;
    this.#numbers.set(id, number);
    return number;
  }
}

/**
 * An actor's lane shows a tell or an ask when its handler starts, and any other message when it is received. A message
 * whose actor is not running arrives at the node, which passes it on as a new message if it restarts the actor.
 */
function isArrival({ kind, message }: TraceEvent): boolean {
  const isForHandler = message?.frame === 'tell' || message?.frame === 'ask';
  return kind === 'receive' ? !isForHandler || message.target === undefined : kind === 'begin' && isForHandler;
}
const actorKey = ({ actor }: TraceEvent): string | undefined => (actor === undefined ? undefined : String(actor.id));
const labelOf = (actor: TracedActor | undefined): string =>
  actor === undefined ? 'an actor' : (actor.name ?? `${actor.type}#${actor.id}`);
const laneOfActor = (node: string, actor: TracedActor): string => `${node}/${labelOf(actor)}`;
const targetOf = ({ target }: TracedMessage): string => (target === undefined ? '' : ` to ${labelOf(target)}`);
const wordsOf = ({ frame }: TracedMessage, text: string): string =>
  frame === 'reply' ? 'answer' : frame === 'control' ? text || 'control' : `${frame} ${text}`;
