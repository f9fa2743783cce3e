/**
 * Shows that a starting process writes to the store that its peers read. It saves a random value, and asks them to find it.
 * A copy of the store has the same identity, but cannot have that value.
 */

import type { BareKernel } from '@troupe/actors/host';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { createError } from '@troupe/service-kit';
import { qualified } from '../namespaces.ts';
import type { HostSettings } from '../routing/protocol.ts';
import type { EntityId, OpenEntityStore } from '../store/entity-store.ts';
import { saveOwnRecords } from '../store/own-records.ts';
import type { PeerStatus } from './actors.ts';
import type { Peers } from './peers.ts';

const TIMEOUT = 2_000;
/** The most owners of shards that are asked. */
const WITNESSES_MAX: Threshold = threshold('entity.store-proof.witnessesMax', 3, [1, 2]);
const FORMAT = Uint8Array.of(1);

const ownsShards = ({ hosts }: PeerStatus): boolean => hosts.some(({ leases }) => leases.length > 0);

export class StoreProof {
  /** Whether the last attempt has not shown that the store is shared. The process must then host nothing. */
  isInDoubt = false;
  private isDone = false;
  private readonly kernel: BareKernel;
  private readonly store: OpenEntityStore;
  private readonly settings: HostSettings;
  private readonly id: string;

  /** @param id A random value that is new for each start. */
  constructor(kernel: BareKernel, store: OpenEntityStore, settings: HostSettings, id: string) {
    this.kernel = kernel;
    this.store = store;
    this.settings = settings;
    this.id = id;
  }

  /** Answers a peer that is starting. */
  async sees(id: string): Promise<boolean> {
    return (await this.store.load([this.recordOf(id)]))[0] !== undefined;
  }

  /** Does nothing once it has succeeded. @throws (rejects) TROUPE_STORAGE_OWNER, or an error of the store */
  async check(peers: Peers): Promise<void> {
    if (this.isDone) return;
    this.mustHaveSameTables(peers);
    const { store } = this;
    const isClient = peers.cluster.role === 'client';
    // A Raft group checks its own members, and a client writes only staged messages.
    const isChecked = store.acceptsAnyType === true && store.group === undefined && (!isClient || store.staging);
    const able = peers.all.filter(({ status }) => isChecked && !status.cannotHost);
    const owners = able.filter(({ status, isInContact }) => isInContact && ownsShards(status));
    const witnesses = owners.length > 0 ? owners.slice(0, WITNESSES_MAX.value) : able;
    const asking = this.askAll(peers, witnesses);
    // A client's role may be unable to write.
    const answers = await (isClient ? asking.catch(() => [true]) : asking);
    const isConfirmed = owners.length > 0 ? answers.includes(true) : answers.every((answer) => answer === true);
    this.isInDoubt = !isConfirmed;
    // Hosts do not see clients, so a client that has started first must check when they arrive.
    this.isDone = isConfirmed && peers.haveAnswered && !(isClient && witnesses.length === 0);
    const other = isConfirmed ? undefined : witnesses[answers.indexOf(false)];
    if (other !== undefined) throw this.otherStore(other.status, 'another store', 'the same store, and not a copy');
  }

  private async askAll(peers: Peers, witnesses: Peers['all']): Promise<unknown[]> {
    if (witnesses.length === 0) return [];
    const { store, id } = this;
    await saveOwnRecords(store, [{ ...this.recordOf(id), record: FORMAT }]);
    const answers = await Promise.all(
      witnesses.map(({ ref }) =>
        peers.unlessGone(ref, ref.ask.changed({ op: 'sees', proof: id }, { timeout: TIMEOUT })).catch(() => undefined),
      ),
    );
    await saveOwnRecords(store, [{ ...this.recordOf(id), record: undefined }]).catch((err: unknown) =>
      this.kernel.host.log.debug({ err }, 'could not erase the record that identifies the store to peers'),
    );
    return answers;
  }

  /** This check needs no write. */
  private mustHaveSameTables(peers: Peers): void {
    const own = this.store.staging?.target.token;
    const others = peers.all.map(({ status }) => status).filter(({ store }) => store !== undefined);
    if (own === undefined || others[0] === undefined || others.some(({ store }) => store === own)) return;
    throw this.otherStore(others[0], 'other PostgreSQL tables', 'the same database, search_path and table');
  }

  private otherStore({ process }: PeerStatus, what: string, remedy: string): Error {
    const { kind, name } = this.settings;
    const message = `The ${kind} service '${name}' uses ${what} than in the process '${process}'. Give all processes of a cluster ${remedy}, or give the clusters different names.`;
    return createError('TROUPE_STORAGE_OWNER', message, { kind, name, process });
  }

  private recordOf(id: string): EntityId {
    return { type: qualified(this.settings.namespace, '#proof'), key: String(id).slice(0, 64) };
  }
}
