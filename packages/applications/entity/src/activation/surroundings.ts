import type { Context } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { StoredParts } from '../data/attachments.ts';
import type { StoredItems } from '../data/collection.ts';
import type { RefResolver } from '../data/values.ts';
import type { EntityType } from '../definition/define-entity.ts';
import type { ServiceKind } from '../namespaces.ts';
import type { Activation } from './activation.ts';
import type { CodeWaits } from './code-waits.ts';
import type { Deadlocks } from './deadlocks.ts';
import type { EntityStreams } from './entity-streams.ts';
import type { Invoker } from './invoker.ts';
import type { LastingWork } from './lasting-work.ts';

/** What an activation needs from its node. */
export interface Surroundings {
  /** The kind and the name of the service. */
  readonly kind: ServiceKind;
  readonly name: string;
  readonly types: ReadonlyMap<string, EntityType>;
  readonly kernel: BareKernel;
  /** Whether no other system can reach the store. */
  readonly isExclusive: boolean;
  /** Whether the store takes attachments and index rows. */
  readonly acceptsAnyType: boolean;
  /** Whether receivers in other stores could mistake the messages of a replacement store for repeats. */
  readonly lacksStoreId: boolean;
  readonly hasGivenStoreId: boolean;
  /** The members of the Raft store that are out of memory. */
  readonly fullMembers: readonly string[];
  readonly context: Context | undefined;
  readonly refs: RefResolver;
  readonly invoker: Invoker;
  readonly streams: EntityStreams;
  readonly deadlocks: Deadlocks;
  readonly codeWaits: CodeWaits;
  readonly lasting: LastingWork;
  readonly monitor: { onReminder(definition: string, milliseconds: number): void; onLateChange(error: Error): void };
  /** Called when the activation has an output or a change. */
  onOutput(activation: Activation): void;
  /** Saves the activation soon, unless another change saves it first. */
  saveLater(activation: Activation): void;
  /** Calls `run` in a later microtask, outside any handler. */
  schedule(activation: Activation): void;
  /** Removes a loaded entity that has no calls, before its hooks have run. */
  unload(activation: Activation): void;
  /** Returns a number that is greater than all earlier ones. */
  nextSerial(): number;
  /** Returns the wall-clock time since which only this incarnation of the node has served a shard. */
  servedSince(shard: number): number;
  /** Returns undefined if the store has no collections. */
  itemsOf(activation: Activation): StoredItems | undefined;
  partsOf(activation: Activation): StoredParts;
  storeIdOf(type: string): string;
  /** Resolves with those of the senders whose stored outbox has no message for `receiver`. Never rejects. */
  findDone(senders: readonly string[], receiver: string): Promise<readonly string[]>;
}
