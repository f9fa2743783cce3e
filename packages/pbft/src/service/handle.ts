import { optionInvalid, type Subscription } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { FollowOptions } from '@troupe/replication';
import { type ClientHost, checkRequestOptions, type RequestOptions, type Scheduler } from '@troupe/service-kit';
import { plainToBytes } from '@troupe/state-machine';
import type { EquivocationProof, PbftReply, PbftSettings, PbftStatus } from '../index.ts';
import { verifyEquivocation } from '../index.ts';
import { Batcher } from './batcher.ts';
import { Connection } from './connection.ts';
import { cryptographyOf, verifierOf } from './cryptography.ts';
import { CLIENT_ERRORS, serviceError } from './errors.ts';
import type { KeySet } from './keys.ts';
import type { PbftEvent } from './listener.ts';
import type { ReplicaRef } from './replica.ts';

const STATUS_MILLISECONDS = 1_000;
const FOLLOW_MILLISECONDS = 50;

/** @internal */
export type GroupSettings = Pick<
  PbftSettings,
  'group' | 'nodes' | 'faults' | 'quorum' | 'authentication' | 'requestBytesMax'
>;

/** @internal What `start` and `attach` build a handle from. */
export interface HandleParts {
  readonly host: ClientHost;
  readonly group: GroupSettings;
  /** With the client's private keys only. */
  readonly keys: KeySet;
  readonly replicas: ReadonlyMap<NodeId, ReplicaRef>;
  /** Stops the actors that belong to this handle. */
  release(): Promise<void>;
}

/**
 * A client of a PBFT group. It trusts no single replica: every result is confirmed by enough replicas that at least one
 * of them is correct.
 */
export class PbftHandle<Command, Query, Result, Answer> implements AsyncDisposable {
  /** The name of the group. */
  readonly cluster: string;
  /** The names of the replicas. */
  readonly nodes: readonly NodeId[];
  /** The length of one tick of log time. */
  readonly tickMilliseconds: number = 1;
  /** @internal */
  readonly scheduler: Scheduler;
  readonly #parts: HandleParts;
  readonly #connection: Connection;
  readonly #commands: Batcher;
  readonly #queries: Batcher;
  readonly #watchers = new Set<(event: PbftEvent) => void>();
  /** The latest view that each replica has reported. */
  readonly #views = new Map<NodeId, number>();
  readonly #removeEndListener: () => void;
  #closed: Promise<void> | undefined;

  /** @internal */
  constructor(parts: HandleParts) {
    const { host, group, keys, replicas } = parts;
    this.#parts = parts;
    this.cluster = group.group;
    this.nodes = group.nodes;
    this.scheduler = host;
    const client = keys.privateKeys[0]?.name as string;
    const connection = new Connection(host, replicas, { ...group, client }, cryptographyOf(keys), (rejecting) => {
      // At least one correct replica is among them, and all correct replicas have the same keys.
      if (rejecting > group.faults) this.#fail(foreignKeys(client, group), !this.#connection.hasReply);
    });
    const batcher = (kind: 'command' | 'query'): Batcher =>
      new Batcher(host, {
        kind,
        requestBytesMax: group.requestBytesMax,
        send: (operation, done) => connection.request(kind === 'query', operation, done),
      });
    this.#connection = connection;
    this.#commands = batcher('command');
    this.#queries = batcher('query');
    this.#removeEndListener = host.onEnd(() => void this.close());
  }

  /** The primary of the latest view that f+1 replicas have reported to this handle. */
  get leader(): NodeId {
    const views = [...this.#views.values()].sort((a, b) => b - a);
    return this.nodes[(views[this.#parts.group.faults] ?? 0) % this.nodes.length] as NodeId;
  }

  /**
   * Applies a command exactly once and resolves with its result. The commands of one handle are applied in the order of
   * the calls.
   *
   * @throws (rejects) TROUPE_PBFT_OUTCOME_UNKNOWN if the command was sent but not confirmed, and TROUPE_PBFT_MACHINE_FAILED
   * if `apply` threw. After any other error the command was not applied.
   */
  propose(command: Command, options?: RequestOptions): Promise<Result> {
    return this.#commands.call(command, options) as Promise<Result>;
  }

  /**
   * Runs a linearizable query: it sees every command that completed before the call.
   *
   * @throws (rejects) TROUPE_PBFT_UNAVAILABLE, TROUPE_PBFT_MACHINE_FAILED, TROUPE_PBFT_CANCELLED, TROUPE_PBFT_CLOSED
   */
  read(query: Query, options?: RequestOptions): Promise<Answer> {
    return this.#queries.call(query, options) as Promise<Answer>;
  }

  /**
   * Yields the answer to a query now and whenever it changes, until the signal aborts or the loop ends. It polls every
   * 50 ms, so it may skip intermediate answers.
   *
   * @throws (rejects) the errors of `read`
   */
  async *follow(query: () => Query, options: FollowOptions<Answer> = {}): AsyncGenerator<Answer, void> {
    checkRequestOptions('handle.follow', options, ['hasMore']);
    const { hasMore, ...request } = options;
    let previous: Uint8Array = new Uint8Array(0);
    for (;;) {
      let answer: Answer;
      try {
        answer = await this.read(query(), request);
      } catch (error) {
        if (request.signal?.aborted === true) return;
        throw error;
      }
      const bytes = plainToBytes(answer);
      if (Buffer.compare(bytes, previous) !== 0) yield answer;
      previous = bytes;
      if (hasMore?.(answer) !== true) await this.#parts.host.sleep(FOLLOW_MILLISECONDS);
    }
  }

  /** Returns each replica's own, unverified report of its state, or the error if it does not answer within a second. */
  async status(): Promise<ReadonlyMap<NodeId, PbftStatus | Error>> {
    const statuses = new Map<NodeId, PbftStatus | Error>();
    for (const [id, reply] of await this.#askAll('status')) {
      if (!(reply instanceof Error) && reply.status.mode !== 'view-change') this.#views.set(id, reply.status.view);
      statuses.set(id, reply instanceof Error ? reply : reply.status);
    }
    return statuses;
  }

  /** Collects proofs of equivocation from the replicas. Returns one per guilty replica, after verifying its signatures. */
  async proofs(): Promise<EquivocationProof[]> {
    const { group, keys } = this.#parts;
    const verifier = verifierOf(keys);
    const proven = new Map<NodeId, EquivocationProof>();
    for (const [, reply] of await this.#askAll('proofs')) {
      try {
        for (const proof of reply instanceof Error ? [] : reply.proofs) {
          verifyEquivocation(proof, group, verifier);
          proven.set(proof.replica, proof);
        }
      } catch {
        // Only a faulty replica sends an invalid proof.
      }
    }
    return [...proven.values()];
  }

  /**
   * Calls `listener` with each event that a replica reports: view changes, checkpoints, state transfers and equivocation.
   *
   * @returns a function that removes the listener
   * @throws TROUPE_OPTION_INVALID
   */
  watch(listener: (event: PbftEvent) => void): Subscription {
    if (typeof listener !== 'function') throw optionInvalid('the argument of handle.watch', 'a function', listener);
    this.#watchers.add(listener);
    const remove = (): void => void this.#watchers.delete(listener);
    return Object.assign(remove, { [Symbol.dispose]: remove });
  }

  /** Rejects pending calls. If this handle started the group, it also stops the replicas. */
  close(): Promise<void> {
    this.#fail(CLIENT_ERRORS.closed(), false);
    this.#closed ??= this.#parts.release();
    this.#removeEndListener?.();
    return this.#closed;
  }

  /** Calls `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal */
  notify(event: PbftEvent): void {
    if (event.indication.kind === 'view-changed') this.#views.set(event.node, event.indication.view);
    for (const listener of this.#watchers) {
      try {
        listener(event);
      } catch (error) {
        this.#parts.host.log.error({ err: error }, 'a listener of handle.watch threw');
      }
    }
  }

  #fail(error: Error, isUnapplied: boolean): void {
    this.#connection.close();
    this.#commands.close(error, isUnapplied);
    this.#queries.close(error, isUnapplied);
  }

  #askAll<Kind extends 'status' | 'proofs'>(
    kind: Kind,
  ): Promise<[NodeId, Extract<PbftReply, { kind: Kind }> | Error][]> {
    const { host, replicas } = this.#parts;
    const asks = [...replicas].map(async ([id, ref]): Promise<[NodeId, Extract<PbftReply, { kind: Kind }> | Error]> => {
      const asked = host.detached(() => ref.ask.request({ kind }, { timeout: STATUS_MILLISECONDS }));
      return [id, (await asked.catch((error: Error) => error)) as Extract<PbftReply, { kind: Kind }> | Error];
    });
    return Promise.all(asks);
  }
}

function foreignKeys(client: string, { group, authentication }: GroupSettings): Error {
  return serviceError(
    'TROUPE_PBFT_KEYS_FOREIGN',
    `The replicas of '${group}' reject the requests of '${client}' (authentication '${authentication}'). Attach with the keys and the authentication mode that the group was started with.`,
    { client },
  );
}
