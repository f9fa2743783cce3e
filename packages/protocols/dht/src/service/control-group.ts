/**
 * The store's Raft group. Up to five members of the store are also its voters. The group follows the ring: it replaces
 * voters that have left or lost their log.
 */
import { isTroupeError } from '@troupe/protocol';
import { membersOf, type RaftStatus } from '@troupe/raft';
import { start } from '@troupe/raft/service';
import type { PlacementOptions } from '@troupe/service-kit';
import { type ControlResult, errorOf, type Ring, type RingCommand } from '../index.ts';
import { type ControlHandle, controlName, DhtControl } from './actors.ts';
import { raftFailure } from './connection.ts';
import type { StoreContext } from './controller.ts';
import { dhtError, REFILL_ADVICE } from './errors.ts';
import { Recovery } from './recovery.ts';
import type { StoreDirectory } from './store-directory.ts';

export const VOTERS_MAX = 5;

/** The committed ring. Unless the group is healthy, the controller reconciles it again soon. */
export interface Reconciled {
  readonly ring: Ring;
  readonly isHealthy: boolean;
}

/** The group's handle, on threads or across processes. */
export abstract class StoreGroup {
  /** The number of voters that the group lacks, as far as this process knows. */
  abstract readonly vacancies: number;
  protected readonly store: StoreContext;
  protected raft: ControlHandle | undefined;

  constructor(store: StoreContext) {
    this.store = store;
  }

  /** Commits a command and returns the resulting ring. */
  async submit(command: RingCommand): Promise<Ring> {
    if (this.raft === undefined) throw errorOf(raftFailure('It is being rebuilt.', false));
    return ringOf(await this.raft.propose(command).catch((error: unknown) => raftFailure(error, true)));
  }

  async close(): Promise<void> {
    await this.raft?.close();
  }

  protected open(name: string, placement: PlacementOptions, create: boolean): Promise<ControlHandle> {
    const { system, files } = this.store;
    const storage = files?.raftStorage(create) ?? 'memory';
    return start(system, { machine: DhtControl, name, ...placement, storage }).catch(explainRejectedLog);
  }
}

export class ControlGroup extends StoreGroup {
  vacancies = 0;
  #generation = 0;

  /**
   * Starts the voters and returns the group's ring, which is `ring` unless the group already has one on disk.
   *
   * @param voters the node of each voter
   */
  async start(voters: ReadonlyMap<string, string>, ring: Ring): Promise<Ring> {
    return await this.#create(await this.#open(voters), ring);
  }

  /**
   * Starts the voters of a store on disk. With `acceptDataLoss`, it replaces a group that has lost its majority.
   *
   * @param placed returns the node of each voter
   * @throws (rejects) TROUPE_STORAGE_MISSING
   */
  async reopen(files: StoreDirectory, placed: (ids: readonly string[]) => ReadonlyMap<string, string>): Promise<Ring> {
    const { name, firstRing, acceptDataLoss } = this.store.settings;
    const recovery = new Recovery(this.store.host, name, files);
    if (!(await recovery.isPrepared)) {
      const found = await files.voters();
      const raft = found.length === 0 ? undefined : await this.#open(placed(found));
      const [newest] = raft === undefined ? [] : newestFirst(await raft.status());
      const voters = newest?.configuration.voters ?? found;
      const missing = voters.filter((id) => !found.includes(id));
      const intact = voters.filter((id) => found.includes(id));
      if (raft !== undefined && 2 * intact.length > voters.length)
        return this.#countVacancies(await this.#create(raft, firstRing), intact);
      await raft?.close();
      if (!acceptDataLoss) {
        const message = `The Raft logs of ${missing.join(', ') || 'all voters'} are missing from ${files.raftPath}, so the store has no majority. Check the mount. To continue with the remaining files, start once with acceptDataLoss: true.`;
        throw dhtError('TROUPE_STORAGE_MISSING', message, { path: files.raftPath, missing });
      }
      await recovery.prepare(newest?.self, firstRing);
    }
    const stored = await files.members();
    const listed = firstRing.members.map(({ id }): string => id);
    const voter = (listed.find((id) => stored.includes(id)) ?? stored[0] ?? listed[0]) as string;
    await recovery.finish(voter);
    return this.#countVacancies(await this.start(placed([voter]), firstRing), [voter]);
  }

  /** Health must report a missing voter from the start, although only the next reconciliation adds it. */
  #countVacancies(ring: Ring, intact: readonly string[]): Ring {
    this.vacancies = Math.max(0, Math.min(VOTERS_MAX, eligibleVoters(ring).length) - intact.length);
    return ring;
  }

  #open(voters: ReadonlyMap<string, string>): Promise<ControlHandle> {
    const { settings, files } = this.store;
    // Clients never find a rebuilt group, so they cannot mistake a lost strong key for an absent one.
    const name = controlName(settings.name) + (this.#generation === 0 ? '' : `-${this.#generation}`);
    return this.open(name, { nodes: Object.fromEntries(voters) }, files?.isNew === true);
  }

  async #create(raft: ControlHandle, ring: Ring): Promise<Ring> {
    try {
      const current = ringOf(await raft.propose({ kind: 'create', ring }));
      this.raft = raft;
      return current;
    } catch (error) {
      await raft.close();
      throw error;
    }
  }

  /** Brings the voters in line with the ring. Calls must not overlap. */
  async reconcile(nodeOf: (id: string) => string): Promise<Reconciled> {
    const { system, files } = this.store;
    const { raft } = this;
    if (raft === undefined) return await this.#rebuild(nodeOf);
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
    if (files === undefined && 2 * intact.length <= voters.length) return await this.#rebuild(nodeOf);
    // A read would wait for its whole timeout, although the next node that restarts may show that the majority is lost.
    if (files === undefined && 2 * answers.length <= voters.length) return { ring: this.store.ring, isHealthy: false };

    const ring = ringOf(await raft.read({ kind: 'ring' }));
    const eligible = eligibleVoters(ring);
    const staying = intact.filter((id) => eligible.includes(id));
    const candidates = eligible.filter((id) => !intact.includes(id) && system.nodes.includes(nodeOf(id)));
    const added = candidates.slice(0, VOTERS_MAX - staying.length);
    this.vacancies = added.length;
    for (const id of known) if (!intact.includes(id)) await this.#remove(raft, id);
    for (const id of added) {
      await files?.deleteVoter(id);
      await raft.join(id, { node: nodeOf(id) });
      this.vacancies--;
    }
    if (staying.length + added.length > 0) {
      for (const id of intact) if (!staying.includes(id)) await this.#remove(raft, id);
    }
    return { ring, isHealthy: staying.every((id) => answers.some(({ self }) => self === id)) };
  }

  async #remove(raft: ControlHandle, id: string): Promise<void> {
    await raft.remove(id);
    await this.store.files?.deleteVoter(id);
  }

  /**
   * A majority of the in-memory voters has crashed, so the group can never commit again. Every ring that a member knows
   * has passed through the controller, so a new group can continue from the controller's ring.
   */
  async #rebuild(nodeOf: (id: string) => string): Promise<Reconciled> {
    const lost = this.raft;
    this.raft = undefined;
    await lost?.close();
    const { system, host, settings, ring } = this.store;
    if (this.#generation++ === 0 && ring.layout.strongPrefixes.length > 0) {
      const message = 'a majority of the in-memory voters crashed: the strong keys are lost and stay unavailable';
      host.log.error({ store: settings.name }, message);
    }
    const running = (ring.next ?? ring.members).filter(({ id }) => system.nodes.includes(nodeOf(id)));
    const voters = new Map(running.slice(0, VOTERS_MAX).map(({ id }) => [id, nodeOf(id)]));
    return { ring: await this.start(voters, ring), isHealthy: false };
  }
}

/** Returns the statuses of the voters that answered, beginning with the most recent log. */
function newestFirst(statuses: ReadonlyMap<string, RaftStatus | Error>): RaftStatus[] {
  const answers = [...statuses.values()].filter((status): status is RaftStatus => !(status instanceof Error));
  return answers.sort((a, b) => b.term - a.term || b.lastLogIndex - a.lastLogIndex);
}

/** The members that are neither joining nor leaving. */
function eligibleVoters({ members, next }: Ring): string[] {
  return members.map(({ id }) => id).filter((id) => next === null || next.some((member) => member.id === id));
}

/** Raft's own advice names options that a DHT does not have. */
function explainRejectedLog(error: unknown): never {
  if (isTroupeError(error, 'TROUPE_GROUP_STORE_OUTDATED'))
    error.message = `The Raft log at ${error.data['path']} is an older copy. Mount the current files. ${REFILL_ADVICE} If all members were set back on purpose, stop them and run 'troupe accept' on their directories.`;
  else if (isTroupeError(error, 'TROUPE_RAFT_FOREIGN_STORE'))
    error.message += " If the DHT was recovered from another process, delete this process's folder 'raft'.";
  throw error;
}

export function ringOf(result: ControlResult): Ring {
  if (result.kind === 'failed') throw errorOf(result);
  return (result as Extract<ControlResult, { kind: 'ring' }>).ring;
}
