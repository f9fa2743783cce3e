/** The actors of a store, and the names and topics by which clients find them. */

import {
  type Context,
  type CoreProtocol,
  defineActor,
  defineCore,
  defineTopic,
  type Ref,
  type Topic,
} from '@troupe/actors';
import { type NodeId, ticks } from '@troupe/protocol';
import { defineRaft, type RaftDefinition, type RaftHandle } from '@troupe/raft/service';
import type { GroupName } from '@troupe/service-kit';
import { HOOKS } from '@troupe/state-machine/internal';
import type { DhtState } from '../core/state/state.ts';
import {
  type ControlCommand,
  type ControlQuery,
  type ControlResult,
  controlMachine,
  type Dht,
  type DhtIndication,
  type DirectHost,
  dht,
  type Level,
  type PartitionStrategy,
  type Ring,
} from '../index.ts';
import { guardMemory, withMemoryGuard } from './member-memory.ts';
import { memberStorage, type VolumeLocation } from './member-storage.ts';
import { closeReadTable, withReadTable } from './shared-reads/publisher.ts';
import { TableRegistry } from './shared-reads/table-registry.ts';

/** What a client needs to know about a store. */
export interface StoreDescription {
  readonly ring: Ring;
  readonly level: Level;
  readonly w: number;
  /** Absent if the store runs a release whose members do not serve clients directly. */
  readonly quorums?: DirectHost['settings'];
  /** Whether all members run in the directory's process, so that clients can read from shared memory. */
  readonly isOnThreads?: boolean;
  readonly partitionStrategy: PartitionStrategy;
  readonly timeout: number;
  readonly waitTimeout: number;
}

/** A member's indication, which the directory forwards to the controller. */
export interface MemberEvent {
  readonly node: NodeId;
  readonly indication: DhtIndication;
}

export type ControlHandle = RaftHandle<ControlCommand, ControlQuery, ControlResult, ControlResult>;
export type MemberRef = Ref<CoreProtocol<Dht>>;

const member = withReadTable(withMemoryGuard(dht));

function onStart(state: DhtState, ctx: Context): void {
  // The system snapshots of earlier releases lack this field.
  state.purged ??= new Map();
  guardMemory(state, ctx);
}

/** One member. Its options also hold `volume`, which the core ignores. */
export const DhtMember = defineCore(import.meta, 'DhtMember', member, {
  onStart,
  onStop: closeReadTable,
  startsAlone: true,
  storage: ({ options }, { disk }) =>
    memberStorage((options as { readonly volume?: VolumeLocation }).volume, options.ring.layout, disk),
});

const { fold: _fold, ...withoutRecords } = member;

/** A member in memory, on a thread. It has no storage of its own, so a system snapshot records and restores its keys. */
export const DhtMemoryMember = defineCore(import.meta, 'DhtMemoryMember', withoutRecords, {
  onStart,
  onStop: closeReadTable,
  startsAlone: true,
});

/** The Raft group that orders ring changes and stores the `strong` keys. It sends nothing while it is idle. */
export const DhtControl: RaftDefinition<ControlCommand, ControlQuery, ControlResult, ControlResult> = {
  ...defineRaft(import.meta, 'DhtControl', Object.assign(controlMachine(), { [HOOKS]: { isBuiltIn: true } }), {
    raft: { quiesceTicks: ticks(1_000) },
  }),
  dropsIdleSession: true,
  hasUnorderedReads: true,
  managesMembers: true,
};

/** Describes the store to clients that attach. It runs on the main node of each process that has started the store. */
export const DhtDirectory = defineActor(import.meta, 'DhtDirectory', {
  init: (store: string) => ({ store, description: undefined as StoreDescription | undefined, clients: 0 }),
  on: {
    describe(state, _none: undefined, ctx) {
      // The client may ask this node for tables next, also in a system that was restored from a snapshot.
      ctx.cell.kernel.use(TableRegistry);
      return state.description && { ...state.description, serial: state.clients++ };
    },
    set(state, description: StoreDescription) {
      state.description = description;
    },
    indication(state, event: MemberEvent, ctx) {
      ctx.publish(memberTopic(state.store), event);
    },
  },
  hooks: { stopped: (_state, _reason, ctx) => ctx.cell.kernel.use(TableRegistry).releaseClosed() },
});

/** Passes on the id of each SWIM member whose view has changed. */
export const DhtViewRelay = defineActor(import.meta, 'DhtViewRelay', {
  init: (store: string) => ({ store }),
  on: {
    indication(state, event: { readonly node: NodeId; readonly indication: unknown }, ctx) {
      ctx.publish(viewTopic(state.store), event.node);
    },
  },
});

export const groupName = (store: string): GroupName => ({ protocol: 'dht', group: store });
/** The receptionist key of the directories of a store across processes. */
export const directoryKey = (store: string): string => `troupe/dht/directory/${store}`;
export const directoryName = (store: string): string => `${store}.directory`;
export const controlName = (store: string): string => `${store}.raft`;
export const memberTopic = (store: string): Topic<MemberEvent> => defineTopic(`troupe/dht/members/${store}`);
export const viewTopic = (store: string): Topic<NodeId> => defineTopic(`troupe/dht/views/${store}`);
/** Carries every new ring to the clients, and `null` when the store closes. */
export const ringTopic = (store: string): Topic<Ring | null> => defineTopic(`troupe/dht/ring/${store}`);
