/**
 * Reads a key from the tables of a quorum of its replicas, without a message. It follows the rules of `direct-read.ts`:
 * the replicas must be at the client's epoch and have the same version, which the monotonic levels also need on disk.
 */
import { hashKey } from '@troupe/hash-ring';
import type { NodeId } from '@troupe/protocol';
import type { DhtClient } from '../../core/client/client.ts';
import { hasOptions } from '../../core/client/routes.ts';
import { checkOperation, isStrongKey, type Operation, type Result } from '../../core/data/operations.ts';
import { placementOf, rangeOf } from '../../core/ring/placement.ts';
import { isQuorum, type QuorumContext, type QuorumSettings, quorumOf } from '../../core/state/quorum.ts';
import { RULES } from '../../core/state/rules.ts';
import type { Quorum } from '../../core/state/state.ts';
import type { ReadTable, TableRecord } from './read-table.ts';

export interface MemberTable {
  readonly table: Pick<ReadTable, 'read' | 'countRead' | 'isClosed'>;
  /** An upper bound on how far the member's clock is ahead of the client's. */
  readonly clockOffset: number;
}

/** How a reader gets the members' tables. */
export interface TableSource {
  /** The shortest time between two requests for one member's table. */
  readonly retryTicks: number;
  /** Calls `done` at most once. */
  open(member: NodeId, done: (table: MemberTable) => void): void;
}

type Read = Extract<Result, { kind: 'read' }>;
type Session = Pick<DhtClient, 'ring' | 'resume'>;

export class QuorumReader {
  readonly #session: Session;
  readonly #settings: QuorumSettings;
  readonly #source: TableSource;
  readonly #tables = new Map<NodeId, MemberTable>();
  readonly #retryAt = new Map<NodeId, number>();
  readonly #first = emptyRecord();
  readonly #other = emptyRecord();
  #context: QuorumContext | undefined;
  /** The quorums of reads without options, by partition. */
  #quorums: (Quorum | undefined)[] = [];

  constructor(session: Session, settings: QuorumSettings, source: TableSource) {
    this.#session = session;
    this.#settings = settings;
    this.#source = source;
  }

  /** Returns the result of a `get`, or `undefined` if the operation must be sent to the members. */
  read(operation: Operation, now: number): Read | undefined {
    const { layout } = this.#session.ring;
    if (operation.kind !== 'get' || layout.conflicts !== 'last-writer') return undefined;
    if (checkOperation(layout, operation) !== undefined || isStrongKey(layout, operation.key)) return undefined;
    const context = this.#currentContext();
    const hash = hashKey(operation.key);
    const partition = rangeOf(hash, layout.partitions);
    const quorum = hasOptions(operation)
      ? quorumOf(context, operation, partition)
      : (this.#quorums[partition] ??= quorumOf(context, operation, partition));
    if (!this.#agree(context, quorum, operation.key, hash, now)) return undefined;
    const { value, token } = this.#first;
    this.#session.resume(token);
    return { kind: 'read', values: value === null ? [] : [value], context: null };
  }

  /** Returns whether a quorum has the same version, which is then in `#first`. */
  #agree(context: QuorumContext, quorum: Quorum, key: string, hash: number, now: number): boolean {
    const { epoch } = context.state.view.ring;
    const first = this.#first;
    const answered: NodeId[] = [];
    for (const member of quorum.holders) {
      const shared = this.#tables.get(member);
      const record = answered.length === 0 ? first : this.#other;
      if (!shared?.table.read(key, hash, epoch, record === first, record)) {
        this.#reopenIfClosed(member, now);
        continue;
      }
      // Only a member expires a value, because it must store the tombstone.
      if (record.expiresAt <= now + shared.clockOffset || !isSameVersion(first, record)) return false;
      if (quorum.repair === 'before-reply' && !record.isDurable) continue;
      first.token = Math.max(first.token, record.token);
      answered.push(member);
      if (!isQuorum(context, quorum, answered)) continue;
      shared.table.countRead();
      return true;
    }
    return false;
  }

  #reopenIfClosed(member: NodeId, now: number): void {
    if (this.#tables.get(member)?.table.isClosed === false || now < (this.#retryAt.get(member) ?? now)) return;
    this.#tables.delete(member);
    this.#retryAt.set(member, now + this.#source.retryTicks);
    this.#source.open(member, (table) => this.#tables.set(member, table));
  }

  #currentContext(): QuorumContext {
    const { ring } = this.#session;
    if (this.#context?.state.view.ring === ring) return this.#context;
    for (const [member, { table }] of this.#tables) if (table.isClosed) this.#tables.delete(member);
    this.#retryAt.clear();
    this.#quorums = new Array(ring.layout.partitions);
    const view = { ring, placement: placementOf(ring) };
    this.#context = { state: { self: undefined, settings: this.#settings, view, suspected: [] }, rules: RULES };
    return this.#context;
  }
}

function emptyRecord(): TableRecord {
  return { stamp: -1, writer: -1, token: 0, expiresAt: Infinity, isDurable: false, value: null };
}

/** An expired value has the stamp and the writer of its tombstone. */
function isSameVersion(a: TableRecord, b: TableRecord): boolean {
  return a.stamp === b.stamp && a.writer === b.writer && (a.value === null) === (b.value === null);
}
