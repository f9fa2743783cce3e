/** What few actors have: kept apart, so that a million of the others fit. */

import type { ActorTimer } from './actor-timers.ts';
import type { Cell } from './cell.ts';
import type { Chain } from './chain.ts';
import type { Milliseconds } from './host.ts';
import type { StopReason } from './lifecycle/reason.ts';
import type { LastByKey } from './mailbox/last-by-key.ts';
import type { MessageQueue } from './mailbox/message-queue.ts';
import type { ActorRef } from './ref.ts';
import type { StreamSource } from './stream/source.ts';
import type { Child } from './supervision/family.ts';
import type { Supervisor } from './supervision/supervisor.ts';

export class CellMore {
  children: Chain<Child> | undefined = undefined;
  supervisor: Supervisor | undefined = undefined;
  attempts = 0;
  startedAt: Milliseconds = 0;
  urgent: MessageQueue | undefined = undefined;
  stash: MessageQueue | undefined = undefined;
  behaviour: string[] | undefined = undefined;
  links: Set<ActorRef> | undefined = undefined;
  /** Who is told when this actor stops. */
  watchers: Map<string, (reason: StopReason) => void> | undefined = undefined;
  timers: Map<string, ActorTimer> | undefined = undefined;
  /** Senders that wait for room in this mailbox. */
  waiters: Set<Cell> | undefined = undefined;
  blockedOn: Cell | undefined = undefined;
  /** The node on the way to which it waits for room. */
  blockedOnNode: number | undefined = undefined;
  /** Handlers that are not paused, since it was let go on; and how many messages had begun when the last of them was counted. */
  spared = 0;
  sparedAt = 0;
  /** Messages from other nodes taken beyond the capacity, and their bytes. */
  overdraft = 0;
  overdraftBytes = 0;
  /** Of a mailbox that is full, by kind: what new messages may take the place of. */
  lastByKey: Map<number, LastByKey> | undefined = undefined;
  /** Called once when there is room. */
  room: Set<() => void> | undefined = undefined;
  /** Called when the segment that runs now, or the handler that is suspended, has ended. */
  idle: (() => void)[] | undefined = undefined;
  /** Called once when the actor has stopped. */
  ends: Set<() => void> | undefined = undefined;
  /** While the incarnation is ending: who is told when it has. */
  ending: (() => void)[] | undefined = undefined;
  /** How much of its time to shut down it has used. */
  endingTook: Milliseconds = 0;
  /** It is being stopped for good, by order. */
  isDiscarded = false;
  /** What it failed by, until it is started again: who waits for it is told. */
  failure: string | undefined = undefined;
  /** Streams that this incarnation produces. */
  streams: Set<StreamSource> | undefined = undefined;
  /** Steps of streams that wait in the mailbox. */
  steps = 0;
}
