/** Serves the reads of one connection from shared memory, if the store runs on the threads of this process. */
import { memberName } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { NodeId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { Operation, Result } from '../../core/data/operations.ts';
import type { DhtConnection } from '../connection.ts';
import { type MemberTable, QuorumReader } from './quorum-reader.ts';
import { ReadBudget } from './read-budget.ts';
import { OPEN_TIMEOUT, TableRegistry } from './table-registry.ts';

/** Getting the tables costs about as much as this many reads, so a client that reads less does without them. */
const READS_BEFORE_SHARING = threshold('dht.shared-reads.readsBeforeSharing', 4, [1]);

export class SharedReads {
  readonly #connection: DhtConnection;
  readonly #kernel: BareKernel;
  readonly #budget: ReadBudget;
  #reader: QuorumReader | undefined;
  #reads = 0;

  constructor(connection: DhtConnection) {
    const { host, client, description } = connection;
    this.#connection = connection;
    this.#kernel = host.kernel;
    this.#budget = this.#kernel.use(ReadBudget);
    if (description.isOnThreads !== true || description.quorums === undefined) return;
    const source = { retryTicks: OPEN_TIMEOUT, open: this.#open.bind(this) };
    this.#reader = new QuorumReader(client, description.quorums, source);
    connection.onClose(() => {
      this.#reader = undefined;
    });
  }

  /** Calls `done` with the result of a `get`, or returns false if the operation must be sent to the members. */
  serve(operation: Operation, done: (result: Result) => void): boolean {
    if (operation.kind !== 'get' || this.#reader === undefined) return false;
    if (++this.#reads <= READS_BEFORE_SHARING.value || !this.#budget.admits()) return false;
    const now = this.#connection.host.now();
    const result = this.#reader.read(operation, now);
    if (result !== undefined) this.#budget.complete(done, result, now);
    return result !== undefined;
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
