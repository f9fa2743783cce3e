/** The state of one node during a search, excluding messages in flight. */
import type { CoreShape, DriverSituation, NodeId, Ticks } from '@troupe/protocol';
import type { NodeView } from '../view.ts';
import type { MessageFacts } from './spent-messages.ts';

/** Plain data that is never mutated once interned. Steps work on copies. */
export interface Situation<S extends CoreShape> {
  readonly isUp: boolean;
  readonly isCorrect: boolean;
  /** The driver state of the current incarnation, or of the last one if the node is down. */
  readonly driver: DriverSituation<S>;
  /** The fold of all durable records. */
  readonly durable: S['Durable'] | undefined;
  /** The records being written, oldest first. */
  readonly unsynced: readonly S['Record'][];
  /** The commands applied in this incarnation. They are replayed to rebuild the state machine. */
  readonly commands: readonly S['Command'][];
  /** The results not yet delivered to the core, oldest first. */
  readonly results: readonly { readonly token: S['Token']; readonly result: S['Result'] }[];
  /** The number of steps that the node's clock has advanced. */
  readonly clock: number;
  /** The clock step at which each timer is due, by ticket. Empty if the search has no clock. */
  readonly due: ReadonlyMap<number, number>;
}

/** The result of one step of a node. */
export interface Outcome {
  /** The interned number of the node's next state. */
  readonly to: number;
  /** The interned number of the batch of messages sent. */
  readonly sends: number;
  /** The interned number of the list of occurrences for the observer. */
  readonly told: number;
}

/** A step that needs no incoming message or request. */
export type OwnStep =
  | { readonly kind: 'timeout'; readonly label: string | number }
  | { readonly kind: 'persisted' }
  | { readonly kind: 'persist-failed' }
  | { readonly kind: 'applied' }
  | { readonly kind: 'crash' }
  | { readonly kind: 'restart' };

export type LocalStep =
  | OwnStep
  | { readonly kind: 'message'; readonly envelope: number }
  | { readonly kind: 'request'; readonly index: number };

export class LocalState<S extends CoreShape> {
  readonly node: number;
  readonly situation: Situation<S>;
  /** The error, if the step into this state threw. The node then sends nothing more. */
  readonly failure: string | undefined;
  /** Equal for states that properties cannot distinguish. */
  readonly viewNumber: number;
  readonly view: NodeView<S>;
  /** The node's own steps, computed lazily. */
  own: readonly { readonly step: OwnStep; readonly outcomes: readonly Outcome[] }[] | undefined;
  /** Cached outcomes, indexed by envelope number. */
  readonly deliveries: (readonly Outcome[] | undefined)[] = [];
  readonly requests: (readonly Outcome[] | undefined)[] = [];
  /** Used only with reduction. */
  facts: MessageFacts<S> | undefined;
  /** The number of this state after one clock step. */
  later: number | undefined;

  constructor(
    node: number,
    id: NodeId,
    situation: Situation<S>,
    failure: string | undefined,
    viewNumber: number,
    now: Ticks,
  ) {
    this.node = node;
    this.situation = situation;
    this.failure = failure;
    this.viewNumber = viewNumber;
    const { isUp, isCorrect, driver } = situation;
    this.view = { id, isUp, isCorrect, steps: 0, now, state: driver.state, durable: situation.durable };
  }
}

/** Returns the parts of a node's state that determine its future behavior. States with equal results are merged. */
export function essenceOf<S extends CoreShape>(situation: Situation<S>): unknown {
  const { driver, isUp, isCorrect, durable, unsynced, commands, results, clock, due } = situation;
  // A crashed node restarts from its durable state. Its last volatile state is kept only for properties.
  if (!isUp) return [isCorrect, driver.state, durable, clock];
  const timers = new Map([...driver.timers].map(([label, { ticket }]) => [label, due.get(ticket)]));
  const persists = driver.persists.map(({ token }) => token);
  return [isUp, isCorrect, driver.state, timers, driver.gate, persists, durable, unsynced, commands, results, clock];
}
