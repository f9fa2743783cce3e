/**
 * What a snapshot has of an actor that runs a core, besides its state: data, from which another goes on in the same place. Nobody
 * waits for the answers that it owes any more, and it finds those that it had not found itself.
 */

import type { CoreShape, DriverSituation, NodeId, Ticks } from '@troupe/protocol';
import type { Cell } from '../cell.ts';
import type { Milliseconds } from '../host.ts';
import type { Ref } from '../ref.ts';
import type { SuspendedActor } from '../snapshot/system-snapshot.ts';
import type { CoreSubscriber } from './define-core.ts';
import type { MachineStep } from './machine-work.ts';

/** What comes back to a core from outside, as it stands in its actor's mailbox. */
export type CoreStep<S extends CoreShape> =
  /** The group is complete. */
  | { readonly what: 'start' }
  | { readonly what: 'timeout'; readonly ticket: number }
  /** Of the records `from` up to but without `to`. */
  | { readonly what: 'written'; readonly from: number; readonly to: number; readonly failure: unknown }
  | { readonly what: 'applied'; readonly token: S['Token']; readonly result: unknown }
  /** There is room again on the way to other members. */
  | { readonly what: 'admit' }
  /** A member that was sent to has been looked for. */
  | { readonly what: 'release'; readonly member: NodeId }
  /** What the core is asked for by its settings: nobody waits for a reply. */
  | { readonly what: 'request'; readonly request: S['Request'] }
  | MachineStep<Committed<S>>;

/** Of one incarnation: it means nothing to the next. */
export interface StepOfLife<S extends CoreShape> {
  readonly life: number;
  readonly step: CoreStep<S>;
}

export interface Committed<S extends CoreShape> {
  readonly command: S['Command'];
  readonly token: S['Token'] | undefined;
}

export interface CoreRecord<S extends CoreShape> {
  /** Its records are in `durable`; else where they went, from which it begins again. */
  readonly isInMemory: boolean;
  /** They ended with its node. */
  readonly isLost: boolean;
  /** The fold of its records. */
  readonly durable: S['Durable'] | undefined;
  readonly subscribers: readonly Ref<CoreSubscriber<S>>[];
  readonly lives: number;
  /** The time of the core: from here it goes on, whatever the clock says. */
  readonly now: Ticks;
  /** Why it takes no part, where it does not. */
  readonly refusal: Error | undefined;
  /** Undefined between two incarnations. */
  readonly process: ProcessRecord<S> | undefined;
}

export interface ProcessRecord<S extends CoreShape> {
  /** The group was complete. */
  readonly isReady: boolean;
  readonly isRestarted: boolean;
  /** The core's state is the actor's. */
  readonly situation: Omit<DriverSituation<S>, 'state'>;
  readonly timers: readonly (readonly [ticket: number, left: Milliseconds])[];
  readonly machine: unknown;
  /** What the machine is behind with. */
  readonly commands: readonly Committed<S>[] | undefined;
  /** Those that wait for room on the way to others. */
  readonly requests: readonly S['Request'][];
  readonly nextRequest: number;
  readonly peers: ReadonlyMap<NodeId, Ref<unknown>>;
}

/** How the kernel deals with an actor that runs a core. */
export interface CoreRunner {
  /** Tries them on a state that is thrown away: a core's `init` is pure. @throws TROUPE_CORE_OPTIONS */
  checkOptions(options: unknown): void;
  /** What it had put off has its turn. */
  run(state: unknown, step: unknown): void;
  /** What a snapshot can't have of it. */
  whyStuck(
    cell: Cell,
  ): Extract<SuspendedActor['why'], 'it has a storage of its own' | 'its machine has no snapshot'> | undefined;
  /** To be copied at once; undefined before its first life. */
  record(cell: Cell): CoreRecord<CoreShape> | undefined;
  /**
   * Its state is there, and what it is told waits. @returns what lets it go on, once all others are there
   * @throws what its machine's `restore` has thrown, or what a record that means nothing leads to
   */
  restored(cell: Cell, record: CoreRecord<CoreShape>): () => void;
}
