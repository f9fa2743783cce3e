/** The raw measurements of one node in the extra round of `--explain`. */

/** The calls of one handler or one actor. Times are sums in milliseconds. */
export interface Calls {
  calls: number;
  /** Until the handlers returned or reached their first `await`, without the handlers that ran inside them. */
  running: number;
  /** From the first `await` to the end. For an actor, overlapping calls count once. */
  awaiting: number;
  /** The longest `running` of one call. */
  longest: number;
  /** From the send to the start of the handler, for the `stamped` calls whose message had a send time. */
  waited: number;
  stamped: number;
}

export interface HandlerCalls extends Calls {
  readonly definition: string;
  readonly handler: string;
  /** Set for a handler of a composed protocol, in contrast to the messages of its members. */
  readonly isComposed?: true;
}

export interface ActorCalls extends Calls {
  readonly actor: string;
  readonly definition: string;
  /** The time in which it had as many pending replies of `ctx.later` as its mailbox's capacity, which pauses it. */
  paused?: number;
  /** Set for a member of a protocol. */
  readonly isMember?: true;
}

export interface StoreSyncs {
  readonly path: string;
  syncs: number;
  milliseconds: number;
}

/** What a node has measured. Times are in milliseconds. */
export interface NodeReading {
  readonly node: string;
  readonly elapsed: number;
  /** The time in which the event loop was not waiting. */
  readonly active: number;
  readonly cpu: number;
  /** The number of actors that handled a message. */
  readonly actorCount: number;
  readonly handlers: readonly HandlerCalls[];
  readonly actors: readonly ActorCalls[];
  readonly stores: readonly StoreSyncs[];
}

export const noCalls = (): Calls => ({ calls: 0, running: 0, awaiting: 0, longest: 0, waited: 0, stamped: 0 });

export const timeOf = ({ running, awaiting }: Calls): number => running + awaiting;

export function addRunning(calls: Calls, running: number): void {
  calls.running += running;
  calls.longest = Math.max(calls.longest, running);
}

export function count(calls: Calls, running: number, waited: number | undefined): void {
  calls.calls++;
  addRunning(calls, running);
  if (waited === undefined) return;
  calls.waited += waited;
  calls.stamped++;
}
