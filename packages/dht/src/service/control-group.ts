/**
 * The store's Raft group. Up to five members of the store are also its voters. The group follows the ring: it replaces
 * voters that have left or lost their log.
 */
import type { System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { membersOf, type RaftStatus } from '@troupe/raft';
import { start } from '@troupe/raft/service';
import { clientHost } from '@troupe/service-kit';
import { type ControlResult, errorOf, type Ring, type RingCommand } from '../index.ts';
import { type ControlHandle, controlName, DhtControl } from './actors.ts';
import { raftFailure } from './connection.ts';
import type { StoreDirectory } from './store-directory.ts';

export const VOTERS_MAX = 5;

/** The committed ring. Unless the group is healthy, the controller reconciles it again soon. */
export interface Reconciled {
  readonly ring: Ring;
  readonly isHealthy: boolean;
}

export class ControlGroup {
  readonly #system: System;
  readonly #store: string;
  readonly #directory: StoreDirectory | undefined;
  #raft: ControlHandle | undefined;
  #generation = 0;

  constructor(system: System, store: string, directory: StoreDirectory | undefined) {
    this.#system = system;
    this.#store = store;
    this.#directory = directory;
  }

  /**
   * Starts the voters and returns the group's ring, which is `ring` unless the group already has one on disk.
   *
   * @param voters the node of each voter
   */
  async start(voters: ReadonlyMap<string, string>, ring: Ring): Promise<Ring> {
    const name = controlName(this.#store);
    const raft = await start(this.#system, {
      machine: DhtControl,
      // Clients never find a rebuilt group, so they cannot mistake a lost strong key for an absent one.
      name: this.#generation === 0 ? name : `${name}-${this.#generation}`,
      nodes: Object.fromEntries(voters),
      storage: this.#directory?.raftStorage(this.#directory.isNew) ?? 'memory',
    });
    try {
      const current = ringOf(await raft.propose({ kind: 'create', ring }));
      this.#raft = raft;
      return current;
    } catch (error) {
      await raft.close();
      throw error;
    }
  }

  submit(command: RingCommand): Promise<Ring> {
    return commit(this.#raft, command);
  }

  /**
   * Brings the voters in line with the ring. Calls must not overlap.
   *
   * @param latest returns the newest ring that has left this group
   */
  async reconcile(latest: () => Ring, nodeOf: (id: string) => string): Promise<Reconciled> {
    const raft = this.#raft;
    if (raft === undefined) return await this.#rebuild(latest, nodeOf);
    const statuses = await raft.status();
    const answers = newestFirst(statuses);
    const [newest] = answers;
    const voters: readonly string[] = newest?.configuration.voters ?? raft.nodes;
    const known = new Set<string>([...raft.nodes, ...(newest === undefined ? [] : membersOf(newest.configuration))]);
    const isLost = (id: string): boolean => {
      const status = statuses.get(id as never);
      const isMissing = status === undefined || isTroupeError(status, 'TROUPE_RAFT_MEMBER_UNKNOWN');
      return isMissing || isTroupeError(status, 'TROUPE_CORE_STORAGE_LOST');
    };
    const intact = voters.filter((id) => !isLost(id));
    if (this.#directory === undefined && 2 * intact.length <= voters.length) return await this.#rebuild(latest, nodeOf);

    const ring = ringOf(await raft.read({ kind: 'ring' }));
    for (const id of known) if (!intact.includes(id)) await this.#remove(raft, id);
    const eligible = eligibleVoters(ring);
    const staying = intact.filter((id) => eligible.includes(id));
    const candidates = eligible.filter((id) => !intact.includes(id) && this.#system.nodes.includes(nodeOf(id)));
    const added = candidates.slice(0, VOTERS_MAX - staying.length);
    for (const id of added) {
      await this.#directory?.deleteVoter(id);
      await raft.join(id, { node: nodeOf(id) });
    }
    if (staying.length + added.length > 0) {
      for (const id of intact) if (!staying.includes(id)) await this.#remove(raft, id);
    }
    return { ring, isHealthy: staying.every((id) => answers.some(({ self }) => self === id)) };
  }

  async close(): Promise<void> {
    await this.#raft?.close();
  }

  async #remove(raft: ControlHandle, id: string): Promise<void> {
    await raft.remove(id);
    await this.#directory?.deleteVoter(id);
  }

  /**
   * A majority of the in-memory voters has crashed, so the group can never commit again. Every ring that a member knows
   * has passed through the controller, so a new group can continue from the controller's ring.
   */
  async #rebuild(latest: () => Ring, nodeOf: (id: string) => string): Promise<Reconciled> {
    const lost = this.#raft;
    this.#raft = undefined;
    await lost?.close();
    const ring = latest();
    if (this.#generation++ === 0 && ring.layout.strongPrefixes.length > 0) {
      const message = 'a majority of the in-memory voters crashed: the strong keys are lost and stay unavailable';
      clientHost(this.#system).log.error({ store: this.#store }, message);
    }
    const running = (ring.next ?? ring.members).filter(({ id }) => this.#system.nodes.includes(nodeOf(id)));
    const voters = new Map(running.slice(0, VOTERS_MAX).map(({ id }) => [id, nodeOf(id)]));
    return { ring: await this.start(voters, ring), isHealthy: false };
  }
}

/** Returns the statuses of the voters that answered, beginning with the most recent log. */
export function newestFirst(statuses: ReadonlyMap<string, RaftStatus | Error>): RaftStatus[] {
  const answers = [...statuses.values()].filter((status): status is RaftStatus => !(status instanceof Error));
  return answers.sort((a, b) => b.term - a.term || b.lastLogIndex - a.lastLogIndex);
}

/** The members that are neither joining nor leaving. */
function eligibleVoters({ members, next }: Ring): string[] {
  return members.map(({ id }) => id).filter((id) => next === null || next.some((member) => member.id === id));
}

/** Commits a command and returns the resulting ring. */
export async function commit(raft: ControlHandle | undefined, command: RingCommand): Promise<Ring> {
  if (raft === undefined) throw errorOf(raftFailure('It is being rebuilt.', false));
  return ringOf(await raft.propose(command).catch((error: unknown) => raftFailure(error, true)));
}

export function ringOf(result: ControlResult): Ring {
  if (result.kind === 'failed') throw errorOf(result);
  return (result as Extract<ControlResult, { kind: 'ring' }>).ring;
}
