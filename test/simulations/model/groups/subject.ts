/** The interface between the operator of a replicated group and the model of its service. */
import type { System } from '@troupe/actors';
import type { MemberChanges } from '@troupe/service-kit';

import type { Placement } from '../../stack/workload.ts';
import type { Run } from '../run.ts';

export interface GroupHandle extends Partial<MemberChanges> {
  close(): Promise<void>;
  backup(file: string): Promise<unknown>;
}

export interface Subject<Handle extends GroupHandle = GroupHandle> {
  /** How a member without its store returns: with `storage.join`, by itself, or not at all. */
  readonly replacement: 'join' | 'refill' | 'none';
  readonly changesMembers: boolean;
  /** Whether its operations succeed while one member of three is down. */
  readonly toleratesLoss: boolean;
  /** Whether the group is degraded while it has fewer members than `processes` lists. */
  readonly needsListedSize?: boolean;
  /** Returns the folders of a member in the service's directory. @default the folder with the member's name */
  foldersOf?(member: string): string[];
  start(system: System, placement: Placement): Promise<Handle>;
  /** Starts a group whose other members have lost the folder `raft`. */
  recover?(system: System, placement: Placement, survivor: string): Promise<Handle>;
  /** Performs one random operation. `down` is a member whose process has stopped, which others may not know yet. */
  operate(handle: Handle, system: System, down?: string): Promise<void>;
  /** Compares the state of every member with the model. */
  verify(handle: Handle, members: readonly string[]): Promise<void>;
  onRestore?(): void;
}

export const KEYS: readonly string[] = [
  'a',
  'a/1',
  'a/2',
  'a/\u00e9',
  'a\uffff',
  'b',
  `b${'.'.repeat(200)}`,
  '\ud83d\ude00',
];

/** Returns a unique value of a random type and size. */
export function newValue(run: Run): unknown {
  const id = run.nextId();
  const length = run.oneIn(80, 'large') ? 70_000 : run.pick('length', [0, 0, 0, 30, 130, 300, 1_100]);
  const text = `${id}`.padEnd(length, run.pick('character', ['.', '.', '\u20ac']));
  const type = run.choose('type', 7);
  return type === 6
    ? new TextEncoder().encode(text)
    : [text, text, id, -id - 0.5, { text, list: [null, true] }, new Map([[text, new Set([id])]])][type];
}
