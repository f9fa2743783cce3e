/**
 * A human-readable record of a run: each node's events and the messages between them. Ordinary runs record no trace.
 */
import type { NodeId } from '@troupe/protocol';

/** A message sent during a traced event. */
export interface TracedSend {
  /** The message id. The event that delivers the message has the same value in `received`. */
  readonly id: number;
  /** The destination node. */
  readonly to: NodeId;
  /** The message, as text. */
  readonly text: string;
  /** Whether the network accepted or dropped the message. */
  readonly fate: 'sent' | 'lost';
  /** Set if the sender is Byzantine, and no honest node sent the same text first. */
  readonly isSuspect?: boolean;
}

/** One field of a node's state, named by a path such as `peers.n2.acked`. */
export interface StateField {
  readonly name: string;
  readonly text: string;
}

/** The description that an event gives to the tracer. */
export interface EventDescription {
  /** The node on which the event happened, or `undefined` for a global event such as a partition. */
  readonly node: NodeId | undefined;
  /** The kind of event. */
  readonly kind: 'start' | 'deliver' | 'timeout' | 'request' | 'disk' | 'applied' | 'client' | 'fault' | 'other';
  /** A one-line description. */
  readonly text: string;
  /** The id of the delivered message. */
  readonly received?: number;
  /** The sender of the delivered message. */
  readonly from?: NodeId;
  /** Whether the message was dropped because the destination node was down. */
  readonly missed?: boolean;
}

/** One event in the trace of a run. */
export interface TracedEvent extends EventDescription {
  /** The position of the event in the run, starting at 0. */
  readonly index: number;
  /** The time in virtual ticks. For a live system, milliseconds since the first recorded event. */
  readonly at: number;
  /** Set if the node crashed or restarted in this event. */
  readonly life?: 'crash' | 'restart';
  /** The messages that the node sent. */
  readonly sent: readonly TracedSend[];
  /** The node's outputs (replies and indications), as text. */
  readonly told: readonly string[];
  /** The node's state after the event, as text, if it was recorded. */
  readonly state?: string;
  /** The same state, split into fields. */
  readonly fields?: readonly StateField[];
}

/** A longer run keeps only its last events. */
export const TRACE_EVENTS_MAX = 10_000;

export type Draft = { -readonly [K in keyof TracedEvent]: TracedEvent[K] } & { sent: TracedSend[]; told: string[] };

/** @internal */
export class Tracer {
  /** Whether to drop events of the kind `other` that show nothing, such as heartbeats. */
  isBrief = false;
  readonly byzantine = new Set<NodeId>();
  /** For each text of a message: whether its first sender was Byzantine. */
  readonly #suspects = new Map<string, boolean>();
  readonly #events: Draft[] = [];
  /** For each node, the last event that recorded its state. */
  readonly #states = new Map<NodeId, Draft>();
  #index = 0;
  #nextMessage = 0;

  get events(): readonly TracedEvent[] {
    return this.#events;
  }

  /**
   * Starts a trace entry, to which later calls add. Also used for things that are not events, such as a node starting.
   */
  open(at: number, described: EventDescription): void {
    const last = this.#events.at(-1);
    if (
      this.isBrief &&
      last?.kind === 'other' &&
      last.sent.length + last.told.length === 0 &&
      last.life === undefined
    ) {
      this.#events.pop();
      this.#index--;
    }
    this.#events.push({ index: this.#index++, at, ...described, sent: [], told: [] });
    if (this.#events.length > TRACE_EVENTS_MAX) this.#events.shift();
  }

  /** @returns the message id. */
  send(to: NodeId, text: string, fate: TracedSend['fate']): number {
    const id = this.#nextMessage++;
    const event = this.#events.at(-1);
    const isByzantine = this.byzantine.has(event?.node as NodeId);
    const isSuspect = this.byzantine.size > 0 && this.#suspects.getOrInsert(text, isByzantine) && isByzantine;
    event?.sent.push({ id, to, text, fate, ...(isSuspect && { isSuspect }) });
    return id;
  }

  /** Marks a message as lost after it was sent. */
  lose(id: number): void {
    const { sent = [] } = this.#events.findLast(({ sent: [first] }) => first !== undefined && first.id <= id) ?? {};
    for (const [at, send] of sent.entries()) if (send.id === id) sent[at] = { ...send, fate: 'lost' };
  }

  /** Adds to the description of the current entry. */
  append(text: string): void {
    const last = this.#events.at(-1);
    if (last !== undefined) last.text += text;
  }

  tell(text: string): void {
    this.#events.at(-1)?.told.push(text);
  }

  /** Marks a crash or restart on the node's current entry, or on a new entry if that is another node's or has one. */
  life(at: number, node: NodeId, life: NonNullable<TracedEvent['life']>): void {
    const current = this.#events.at(-1);
    if (current?.node !== node || current.life !== undefined) this.open(at, { node, kind: 'fault', text: life });
    const last = this.#events.at(-1);
    if (last !== undefined) last.life = life;
  }

  state(text: string, fields?: readonly StateField[]): void {
    const last = this.#events.at(-1);
    if (last === undefined) return;
    // Most of a state is unchanged since the node's previous event, so reuse those strings to save memory.
    const before = last.node === undefined ? undefined : this.#states.get(last.node);
    last.state = before?.state === text ? before.state : text;
    if (fields !== undefined) last.fields = fields.map((field, at) => sameField(before?.fields?.[at], field) ?? field);
    if (last.node !== undefined) this.#states.set(last.node, last);
  }
}

function sameField(before: StateField | undefined, field: StateField): StateField | undefined {
  return before?.name === field.name && before.text === field.text ? before : undefined;
}
