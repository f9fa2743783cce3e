/** What the handles of Raft, Paxos and PBFT share. */
import { clusterSupports, type Release } from '@troupe/actors/internal';
import type { NodeId } from '@troupe/protocol';
import {
  type BackupSummary,
  type ClientHost,
  checkRequestOptions,
  createError,
  DurableHandle,
  type Lifetime,
  type RequestOptions,
  type Scheduler,
} from '@troupe/service-kit';
import { plainToBytes } from '@troupe/state-machine';
import { EVERY_ANSWER, type FollowOptions, type KeyValueReplicas } from './key-value-store.ts';

/** The base of a handle to a group that replicates a state machine. */
export abstract class GroupHandle<Status, Backup = BackupSummary> extends DurableHandle<
  ReadonlyMap<NodeId, Status | Error>,
  Backup
> {
  /** @deprecated Use `name`. */
  readonly cluster: string;
  /** @internal The clock and timers of the system that the handle runs in. */
  readonly scheduler: Scheduler;
  readonly #lifetime: Lifetime;

  constructor(lifetime: Lifetime) {
    super(lifetime);
    this.cluster = lifetime.name;
    this.scheduler = lifetime.host;
    this.#lifetime = lifetime;
  }

  /** @internal Calls `listener` when the handle begins to close, or immediately if it has. */
  onClose(listener: () => void): Disposable {
    return { [Symbol.dispose]: this.#lifetime.onClose(listener) };
  }

  /**
   * @internal Proposes a command that the members of an earlier release would apply differently.
   *
   * @param action completes "Cannot …"
   * @throws (rejects) TROUPE_SERVICE_FEATURE_UNAVAILABLE, and the errors of `propose`
   */
  async proposeSince(release: Release, action: string, command: unknown, options?: RequestOptions): Promise<unknown> {
    if (clusterSupports(this.#lifetime.host.owner, release))
      return await (this as unknown as KeyValueReplicas<never>).propose(command as never, options);
    const message = `Cannot ${action} until every process of the cluster runs Troupe ${release} or later. A process runs an earlier release, or did so when it recently left. Upgrade it, and try again.`;
    throw createError('TROUPE_SERVICE_FEATURE_UNAVAILABLE', message, { release });
  }
}

/**
 * Implements `follow` by polling. It yields each answer that differs from the previous one, until the signal aborts.
 *
 * @param interval the pause between two reads, in milliseconds
 * @throws (rejects) TROUPE_OPTION_INVALID, and the errors of `read`
 */
export async function* pollAnswers<Answer>(
  host: Pick<ClientHost, 'sleep'>,
  interval: number,
  read: (options: RequestOptions) => Promise<Answer>,
  options: FollowOptions<Answer>,
): AsyncGenerator<Answer, void> {
  checkRequestOptions('handle.follow', options, ['hasMore']);
  const { hasMore, [EVERY_ANSWER]: yieldsAll, ...request } = options;
  try {
    for (let last: Uint8Array = new Uint8Array(); ; ) {
      const answer = await read(request);
      const bytes = plainToBytes(answer);
      if (yieldsAll || Buffer.compare(bytes, last) !== 0) yield answer;
      last = bytes;
      if (hasMore?.(answer) !== true) await host.sleep(interval);
    }
  } catch (error) {
    if (request.signal?.aborted !== true) throw error;
  }
}
