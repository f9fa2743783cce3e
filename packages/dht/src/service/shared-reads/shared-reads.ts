/** Serves the reads of one connection from shared memory, if the store runs on the threads of this process. */
import { memberName, System } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { NodeId } from '@troupe/protocol';
import type { Operation } from '../../core/operations.ts';
import type { Connection, Success } from '../connection.ts';
import { type MemberTable, QuorumReader } from './quorum-reader.ts';
import { ReadBudget } from './read-budget.ts';
import { OPEN_TIMEOUT, TableRegistry } from './table-registry.ts';

/** Getting the tables costs about as much as this many reads, so a client that reads less does without them. */
const READS_BEFORE_SHARING = 4;

const byConnection = new WeakMap<Connection, SharedReads>();

export class SharedReads {
  readonly #connection: Connection;
  readonly #kernel: BareKernel;
  readonly #budget: ReadBudget;
  #reader: QuorumReader | undefined;
  #reads = 0;

  static of(connection: Connection): SharedReads {
    const reads = byConnection.get(connection) ?? new SharedReads(connection);
    byConnection.set(connection, reads);
    return reads;
  }

  private constructor(connection: Connection) {
    const { host, client, description } = connection;
    this.#connection = connection;
    this.#kernel = host.owner instanceof System ? host.owner.kernel : host.owner.cell.kernel;
    this.#budget = this.#kernel.use(ReadBudget);
    if (description.isOnThreads !== true || description.quorums === undefined) return;
    const source = { retryTicks: OPEN_TIMEOUT, open: this.#open.bind(this) };
    this.#reader = new QuorumReader(client, description.quorums, source);
    connection.onClose(() => {
      this.#reader = undefined;
    });
  }

  /** Returns the result of a `get`, or `undefined` if the operation must be sent to the members. */
  read(operation: Operation): Success | undefined {
    if (operation.kind !== 'get' || this.#reader === undefined || ++this.#reads <= READS_BEFORE_SHARING)
      return undefined;
    const now = this.#connection.host.now();
    return this.#budget.take(now) ? this.#reader.read(operation, now) : undefined;
  }

  /** A member that is down has no table. Its reads are sent as messages, which report the failure. */
  #open(member: NodeId, done: (table: MemberTable) => void): void {
    const { host, store } = this.#connection;
    host
      .detached(() => this.#kernel.use(TableRegistry).open(memberName(store, member)))
      .then(
        (table) => table && done(table),
        () => {},
      );
  }
}
