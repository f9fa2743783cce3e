/** The actors of a handle's members: those that it has started, and ends, and those that it has found running. */
import { memberName, type OwnedRef, type Subscription, type System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { LogPosition } from '@troupe/raft';
import { pause } from './client/asker.ts';
import type { MemberRef, Members } from './client/members.ts';

/** What a handle needs to start members, and to end all. */
export interface Cluster {
  readonly system: System;
  readonly name: string;
  readonly machineVersion: string;
  /** Of one that joins; none where members are in memory. */
  readonly makeStore: (id: NodeId, joinedAfter: LogPosition) => Promise<void>;
  readonly startMember: (id: NodeId, systemNode: string, joinedAfter?: LogPosition) => Promise<OwnedRef<never>>;
  readonly listener: OwnedRef<never>;
  readonly listenerId: number;
  readonly commandBytesMax: number;
  readonly sessionLifetime: number;
  readonly tickMilliseconds: number;
  /** By how much a spare may be behind. */
  readonly thriftyMilliseconds: number;
}

export class Roster {
  private readonly parts: Cluster;
  private readonly members: Members;
  /** Those that end with it. */
  private readonly owned = new Map<NodeId, OwnedRef<never>>();
  private readonly nodesUp: Subscription;

  constructor(parts: Cluster, members: Members) {
    this.parts = parts;
    this.members = members;
    // What a member was spawned with has another listener, if it was not by this handle.
    this.nodesUp = parts.system.onEvent(({ type, node }) => {
      if (type !== 'node-up') return;
      for (const id of members.ids)
        if (members.ref(id).node === node && this.owned.get(id) !== members.find(id)) this.listenTo(id);
    });
    members.onLeader((leader) => this.meet([leader]));
  }

  /** With an empty store of its own. */
  async startJoining(id: NodeId, systemNode: string, joinedAfter: LogPosition): Promise<void> {
    await this.parts.makeStore(id, joinedAfter);
    await this.start(id, systemNode, joinedAfter);
  }

  async start(id: NodeId, systemNode: string, joinedAfter?: LogPosition): Promise<void> {
    const ref = await this.parts.startMember(id, systemNode, joinedAfter);
    this.owned.set(id, ref);
    this.members.add(id, ref as unknown as MemberRef);
  }

  /** One that runs already, and goes on when this handle is closed. */
  adopt(id: NodeId, ref: MemberRef): void {
    this.members.add(id, ref);
    this.listenTo(id);
  }

  /**
   * They may have joined by another handle, also in the place of one of that name that has ended. Who leads is not enough to go by:
   * 1. another handle replaces all members, one by one; 2. the last that this one knows is removed, and hears of no leader any more.
   */
  meet(ids: readonly NodeId[]): void {
    for (const id of ids)
      this.running(id).then(
        (ref) => {
          if (ref !== undefined && this.members.isOpen && ref !== this.members.find(id)) this.adopt(id, ref);
        },
        () => {},
      );
  }

  /** Another handle may have started it, or ended it. */
  running(id: NodeId): Promise<MemberRef | undefined> {
    return this.parts.system.whereis<MemberRef>(memberName(this.parts.name, id));
  }

  private listenTo(id: NodeId): void {
    this.members.ref(id).tell.subscribe(this.parts.listener as never);
  }

  async stop(id: NodeId): Promise<void> {
    // One that was lost may never have run here.
    const ref = (this.members.find(id) ?? (await this.running(id))) as OwnedRef<unknown> | undefined;
    this.owned.delete(id);
    await ref?.[Symbol.asyncDispose]();
    // Not before. 1. It is forgotten; 2. a follower says that it leads, as it did; 3. it is found, which has not ended yet, and is kept.
    this.members.delete(id);
  }

  /** Another handle has ended it. */
  forget(id: NodeId): void {
    this.owned.delete(id);
    this.members.delete(id);
  }

  /** Ends those that it has started, and who listens to them. */
  async end(): Promise<void> {
    this.nodesUp();
    const { thriftyMilliseconds, listener } = this.parts;
    // Spares get what has gathered, and have as long again to write it: after an end in order any one store should do for `recover`.
    if (this.owned.size > 0 && thriftyMilliseconds > 0) await pause(2 * thriftyMilliseconds);
    await Promise.all([...this.owned.values(), listener].map((ref) => ref[Symbol.asyncDispose]()));
  }
}
