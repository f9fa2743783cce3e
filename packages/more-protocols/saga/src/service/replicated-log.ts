/** A saga log in a Raft group. A lease lets a standby take over, and an epoch fences the former orchestrator. */
import type { Context } from '@troupe/actors';
import { threshold } from '@troupe/protocol/internal';
import { attach, defineRaft, type RaftDefinition, type RaftHandle } from '@troupe/raft/service';
import { clientHost } from '@troupe/service-kit';
import { memoryFull, watchMemoryAlarms } from '@troupe/service-kit/internal';
import type { StateMachine } from '@troupe/state-machine';
import { copyOfMap, PageReader, type PageWriter, pagedSnapshots } from '@troupe/state-machine/internal';
import { applyToSharedLog, createSharedLog, decodeWrite, type SharedLog, type SharedLogCommand } from '../index.ts';
import type { Claim, EncodedWrite, SagaLog } from './log.ts';
import { firstPage } from './page.ts';

type Command = SharedLogCommand<Uint8Array>;
/** A query is the number of sagas to skip. Its answer is the next page, which is empty at the end. */
export type Group = RaftHandle<Command, number, number | null, Uint8Array[]>;

const PAGE_BYTES = threshold('saga.replicated-log.pageBytes', 2 ** 20, [1, 64, 1_024]);
/** Enough for a batch that ends with a saga of the maximum size. */
const COMMAND_BYTES_MAX = 15 * 2 ** 20;
/** How long a stopping orchestrator tries to give up its lease. @units milliseconds */
const RELEASE_TIMEOUT = 500;
/** How long it waits for its last write. The last process of a cluster to stop has no quorum. @units milliseconds */
const LAST_WRITE_TIMEOUT = 1_000;

const sizes = new WeakMap<SharedLog<Uint8Array>, number>();
function sizeOf(log: SharedLog<Uint8Array>): number {
  if (!sizes.has(log))
    sizes.set(
      log,
      log.sagas.values().reduce((sum, { length }) => sum + length, 0),
    );
  return sizes.get(log) as number;
}

const machine: StateMachine<SharedLog<Uint8Array>, Command, number, number | null, Uint8Array[]> = {
  version: 'saga log 1',
  create: createSharedLog,
  apply(log, command, { time }) {
    const writes = command.kind === 'write' ? command.writes : [];
    const written = (): number => writes.reduce((sum, [id]) => sum + (log.sagas.get(id)?.length ?? 0), 0);
    const rest = sizeOf(log) - written();
    const epoch = applyToSharedLog(log, command, time);
    sizes.set(log, rest + written());
    return epoch;
  },
  stateSize: sizeOf,
  digestItems: ({ sagas, epoch, holder, expiresAt }) => [[epoch, holder, expiresAt], ...sagas.values()],
  query: ({ sagas }, skip) => firstPage(sagas.values().drop(skip), PAGE_BYTES.value),
  ...pagedSnapshots(writeLog, readLog),
  raiseCounters(log, margin, raise = (counter) => counter + margin) {
    log.epoch = raise(log.epoch);
    log.expiresAt = 0;
  },
};

function* writeLog({ sagas, ...fields }: SharedLog<Uint8Array>, writer: PageWriter): Generator<void, void, void> {
  writer.beginObject(fields, 'sagas');
  yield* writer.shareMap(copyOfMap(sagas));
}

function* readLog(data: Uint8Array): Generator<void, SharedLog<Uint8Array>, void> {
  const reader = new PageReader(data);
  const fields = reader.beginObject<Omit<SharedLog<Uint8Array>, 'sagas'>>('sagas');
  const sagas = yield* reader.readMap<Uint8Array>();
  reader.end();
  return { ...fields, sagas };
}

/** Returns the name of the Raft group of a service. */
export const logName = (service: string): string => `saga:${service}`;

export const SagaLogMachine: RaftDefinition<Command, number, number | null, Uint8Array[]> = defineRaft(
  import.meta,
  'SagaLog',
  machine,
  { raft: { commandBytesMax: COMMAND_BYTES_MAX } },
);

/** Where the log is, and the name and lease with which this orchestrator claims it. */
export interface ReplicatedLogOptions {
  readonly cluster: string;
  readonly holder: string;
  readonly lease: number;
}

export class ReplicatedLog implements SagaLog {
  readonly renewEvery: number;
  readonly #ctx: Context;
  readonly #options: ReplicatedLogOptions;
  readonly #stopped = new AbortController();
  #epoch: number | null = null;
  /** Cleared when another orchestrator is seen to hold the log, so that two with one name do not take turns forever. */
  #isRestart = true;
  #fullMembers: readonly string[] = [];

  constructor(ctx: Context, options: ReplicatedLogOptions) {
    this.#ctx = ctx;
    this.#options = options;
    this.renewEvery = options.lease / 4;
    watchMemoryAlarms(clientHost(ctx), { protocol: 'raft', group: options.cluster }, (members) => {
      this.#fullMembers = [...members.keys()];
    });
  }

  memoryError(): Error | undefined {
    return this.#fullMembers.length === 0 ? undefined : memoryFull(this.#options.cluster, this.#fullMembers);
  }

  async claim(): Promise<Claim | undefined> {
    const { holder, lease } = this.#options;
    const epoch = await this.#propose({ kind: 'claim', holder, lease, isRestart: this.#isRestart });
    if (epoch === null) return undefined;
    const group = await this.#group();
    const sagas: Claim['sagas'] = new Map();
    for (let count = 0; ;) {
      const page = await group.read(count, { signal: this.#stopped.signal });
      // This renews the lease, and proves that the page has no writes of a later epoch. Resuming from those would run a
      // step twice while the newer orchestrator takes a rejection as proof that it had no effect.
      if (!(await this.write([]))) return undefined;
      if (page.length === 0) return { epoch, sagas };
      count += page.length;
      for (const { id, saga } of page.map(decodeWrite)) if (saga !== null) sagas.set(id, saga);
    }
  }

  async write(writes: readonly EncodedWrite[], leaseMin = 0): Promise<boolean> {
    const epoch = this.#epoch;
    if (epoch === null) return false;
    const lease = Math.max(this.#options.lease, leaseMin);
    return (await this.#propose({ kind: 'write', epoch, writes, lease })) !== null;
  }

  async release(): Promise<void> {
    const epoch = this.#epoch;
    this.#epoch = null;
    if (epoch === null) return;
    const group = await this.#group();
    await group.propose({ kind: 'write', epoch, writes: [], lease: 0 }, { timeout: RELEASE_TIMEOUT });
  }

  stopSoon(): void {
    clientHost(this.#ctx).after(LAST_WRITE_TIMEOUT, () => this.#stopped.abort());
  }

  async #propose(command: Command): Promise<number | null> {
    this.#epoch = await (await this.#group()).propose(command, { signal: this.#stopped.signal });
    this.#isRestart = this.#epoch !== null;
    return this.#epoch;
  }

  #group(): Promise<Group> {
    return attach(this.#ctx, { machine: SagaLogMachine, name: this.#options.cluster });
  }
}
