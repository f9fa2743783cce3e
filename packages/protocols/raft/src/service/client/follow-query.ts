/**
 * Yields a query's answer from one member, now and whenever that member has applied more. The member notifies once and
 * is then asked again. An idle member is checked periodically with a linearizable read, because one that is partitioned
 * or has a failing disk also sends no notifications.
 */
import type { Subscription } from '@troupe/actors';
import { onAbort } from '@troupe/actors/internal';
import type { NodeId } from '@troupe/protocol';
import type { FollowOptions, MemberAnswer } from '@troupe/replication';
import { isUnsendable, type Scheduler, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import { CallRecord } from '@troupe/service-kit/internal';
import type { ReadConsistency } from '../../index.ts';
import { raftError } from '../errors.ts';
import type { RaftEvent } from './listener.ts';
import type { Members } from './members.ts';
import type { Outcome } from './raft-group.ts';
import { clientErrors } from './rejections.ts';

/** How long a member may be idle before it is checked. Also the initial timeout of each query. @units milliseconds */
const IDLE_MILLISECONDS = 1_000;

interface FollowingHandle {
  watch(tell: (event: RaftEvent) => void): Subscription;
  onClose(listener: () => void): Disposable;
}

export async function* follow<Query, Answer>(
  members: Members,
  handle: FollowingHandle,
  query: () => Query,
  answerOf: (answer: MemberAnswer<unknown>) => Answer,
  options: FollowOptions<Answer>,
  firstConsistency: ReadConsistency = 'stale',
): AsyncGenerator<Answer, void> {
  const { timeout = TIMEOUT_DEFAULT, signal, hasMore } = options;
  using updates = new Updates(handle);
  const isOver = (): boolean => signal?.aborted === true;
  // After the handle's owner has ended no timer fires, so closing must wake the wait.
  using _closing = handle.onClose(() => updates.wakeUp());
  let position = 0;
  let askTimeout = IDLE_MILLISECONDS;
  /** The attempts since the last answer. Their timeout starts with the first failure. */
  let failing: CallRecord | undefined;
  let consistency = firstConsistency;
  while (!isOver()) {
    members.mustBeOpen();
    const { ids } = members;
    const node = ids[position % ids.length];
    updates.from(node);
    const askedAt = members.now();
    const outcome = await askOf(members, node, query(), consistency, askTimeout, signal);
    if (isOver()) return;
    // The query may be slow at every member, so allow twice as long as this attempt took.
    const needed = Math.max(IDLE_MILLISECONDS, 2 * (members.now() - askedAt));
    consistency = 'stale';
    if (outcome.kind === 'replied' && outcome.reply.kind === 'read') {
      failing = undefined;
      askTimeout = needed;
      const answer = answerOf(outcome.reply.answers[0] as MemberAnswer<unknown>);
      yield answer;
      if (hasMore?.(answer) !== true && !(await updates.next(members.scheduler, signal))) consistency = 'read-index';
      continue;
    }
    failing ??= new CallRecord(timeout, signal, false).start(members.now());
    mustBeRetried(failing, members, outcome, askedAt);
    const left = failing.timeLeft(members.now());
    // Never shorten the timeout. An immediate failure says nothing about the query's cost.
    askTimeout = Math.min(Math.max(askTimeout, needed), Math.max(IDLE_MILLISECONDS, left));
    position++;
    await members.pause();
  }
}

/** Records a failed attempt, and throws if it was the last. */
function mustBeRetried(call: CallRecord, members: Members, outcome: Outcome, askedAt: number): void {
  const error = outcome.kind === 'replied' ? undefined : outcome.error;
  if (isUnsendable(error)) throw error;
  if (call.countLoss(error, members.ids.length, askedAt, members.now()))
    throw clientErrors.lostTooOften(call.losses, error as Error);
  if (call.isOverdue(members.now())) throw noAnswer(outcome);
}

async function askOf(
  members: Members,
  node: NodeId | undefined,
  query: unknown,
  consistency: ReadConsistency,
  timeout: number,
  signal: AbortSignal | undefined,
): Promise<Outcome> {
  if (node === undefined) return { kind: 'unreached', error: new Error('there is no member') };
  const queries = [{ kind: 'ask', query }];
  return members.ask(node, { kind: 'read', queries, consistency, tellsNext: true }, timeout, signal);
}

/** The indications after which the query is repeated. A leader change may mean that the followed member has stopped. */
const UPDATES: ReadonlySet<string> = new Set(['leader-changed', 'applied', 'log-snapshot-installed', 'removed']);

/**
 * Tracks whether the followed member may have a new answer. It listens only until the first such event, so a caller that
 * does not continue its loop costs nothing.
 */
class Updates implements Disposable {
  private readonly handle: FollowingHandle;
  private subscription: Subscription | undefined;
  private node: NodeId | undefined;
  private isThere = false;
  private wake: (() => void) | undefined;

  constructor(handle: FollowingHandle) {
    this.handle = handle;
  }

  [Symbol.dispose](): void {
    this.subscription?.();
    this.subscription = undefined;
  }

  from(node: NodeId | undefined): void {
    this.subscription ??= this.handle.watch((event) => this.take(event));
    this.node = node;
    this.isThere = false;
  }

  private take({ node, indication: { kind } }: RaftEvent): void {
    if (!UPDATES.has(kind) || (kind !== 'leader-changed' && node !== this.node)) return;
    this.wakeUp();
  }

  wakeUp(): void {
    this[Symbol.dispose]();
    this.isThere = true;
    this.wake?.();
  }

  /** Resolves with true on a notification, or with false when it is time to check the member. */
  async next(scheduler: Scheduler, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.isThere || signal?.aborted === true) return this.isThere;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        cancelTimer();
        stopListening?.();
        this.wake = undefined;
        resolve();
      };
      const cancelTimer = scheduler.after(IDLE_MILLISECONDS, end);
      const stopListening = signal && onAbort(signal, end);
      this.wake = end;
    });
    return this.isThere;
  }
}

function noAnswer(outcome: Outcome): Error {
  const last = outcome.kind === 'replied' ? JSON.stringify(outcome.reply) : String(outcome.error);
  return raftError('TROUPE_RAFT_NO_LEADER', `No member answered in time. The last attempt: ${last}`, {
    last,
  });
}
