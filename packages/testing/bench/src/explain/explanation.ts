/** The figures of `--explain`, as they appear in the JSON report. A share is a part of the extra round, from 0 to 1. */

import type { Counters } from '@troupe/actors';
import { type Calls, type NodeReading, noCalls, timeOf } from './node-reading.ts';

export interface NodeFigures {
  readonly node: string;
  /** The share in which its event loop was not waiting. It includes polling for messages. */
  readonly busyShare: number;
  readonly cpuShare: number;
  /** The share in which its handlers were running, up to their first `await`. */
  readonly handlerShare: number;
  readonly calls: number;
  /** The number of actors that handled a message. */
  readonly actors: number;
}

export interface CallFigures {
  readonly definition: string;
  readonly calls: number;
  /** The time up to the first `await`. That of a handler is the sum over all nodes, so it can exceed 1. */
  readonly runningShare: number;
  /** The time from the first `await` to the end. */
  readonly awaitingShare: number;
  readonly meanMicroseconds: number;
  /** The longest time for which one call has blocked its thread, up to the first `await`. */
  readonly longestMicroseconds: number;
  /** The mean time from the send to the start of the handler. Null if no message had a send time, as a timer's. */
  readonly waitMicroseconds: number | null;
}

export interface HandlerFigures extends CallFigures {
  readonly handler: string;
}

export interface ActorFigures extends CallFigures {
  readonly actor: string;
  readonly node: string;
  /** The share in which the pending replies of `ctx.later` paused it. */
  readonly pausedShare: number;
  /** Present for a member of a protocol. */
  readonly isMember?: true;
}

export interface StoreFigures {
  readonly store: string;
  readonly node: string;
  readonly syncs: number;
  /** The share in which it was waiting for the disk. */
  readonly diskShare: number;
  readonly meanMicroseconds: number;
}

export interface PoolFigures {
  readonly threads: number;
  readonly tasks: number;
  /** The mean share in which a thread had a task. */
  readonly busyShare: number;
  readonly meanMicroseconds: number;
  readonly waitMicroseconds: number;
}

/** Each list but that of the nodes begins with the entry that took the most time. */
export interface Breakdown {
  readonly seconds: number;
  readonly operationsPerSecond: number;
  readonly latencyP50Microseconds: number;
  readonly nodes: readonly NodeFigures[];
  /** The nodes that exited during the round, or did not answer. */
  readonly missingNodes: readonly string[];
  readonly handlers: readonly HandlerFigures[];
  readonly actors: readonly ActorFigures[];
  readonly stores: readonly StoreFigures[];
  /** Null if no task of the pool has ended. */
  readonly pool: PoolFigures | null;
}

export interface Bottleneck {
  readonly kind: 'actor' | 'thread' | 'all-threads' | 'callers' | 'disk' | 'pool';
  /** The names of the actors, nodes or stores. */
  readonly subjects: readonly string[];
  /** How busy it was. */
  readonly share: number;
  readonly text: string;
}

export interface Explanation extends Breakdown {
  /** The busiest comes first. */
  readonly bottlenecks: readonly Bottleneck[];
}

/** Stands for the time that the members of a composed protocol spend outside the user's handlers. */
export const LIBRARY = '(library)';

const shareOf = ({ runningShare, awaitingShare }: CallFigures): number => runningShare + awaitingShare;

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** @param nameOf shortens the path of a store */
export function figuresOf(
  readings: readonly NodeReading[],
  nameOf: (path: string) => string,
): Pick<Breakdown, 'nodes' | 'handlers' | 'actors' | 'stores'> {
  const nodes = readings.map(({ node, elapsed, active, cpu, handlers, actorCount }) => ({
    node,
    busyShare: Math.min(1, active / elapsed),
    cpuShare: Math.min(1, cpu / elapsed),
    handlerShare: sum(handlers.map(({ running }) => running)) / elapsed,
    calls: sum(handlers.map(({ calls }) => calls)),
    actors: actorCount,
  }));
  const meanElapsed = sum(readings.map(({ elapsed }) => elapsed)) / readings.length;
  const all = readings.flatMap(({ handlers }) => handlers);
  const composed = new Set(all.filter(({ isComposed }) => isComposed).map(({ definition }) => definition));
  const byHandler = Map.groupBy(all, ({ definition, handler, isComposed }) =>
    JSON.stringify([definition, isComposed || !composed.has(definition) ? handler : LIBRARY]),
  );
  const handlers = Array.from(byHandler, ([key, group]) => {
    const [definition, handler] = JSON.parse(key) as [string, string];
    return { definition, handler, ...callFigures(merged(group), meanElapsed) };
  });
  const actors = readings.flatMap(({ node, elapsed, actors }) =>
    actors.map((each) => ({
      actor: each.actor,
      node,
      definition: each.definition,
      ...callFigures(each, elapsed),
      pausedShare: (each.paused ?? 0) / elapsed,
      ...(each.isMember && { isMember: each.isMember }),
    })),
  );
  const stores = readings.flatMap(({ node, elapsed, stores }) =>
    stores.map(({ path, syncs, milliseconds }) => ({
      store: nameOf(path),
      node,
      syncs,
      diskShare: Math.min(1, milliseconds / elapsed),
      meanMicroseconds: (1_000 * milliseconds) / syncs,
    })),
  );
  return {
    nodes,
    handlers: handlers.sort((a, b) => shareOf(b) - shareOf(a)),
    actors: actors.sort((a, b) => shareOf(b) + b.pausedShare - shareOf(a) - a.pausedShare),
    stores: stores.sort((a, b) => b.diskShare - a.diskShare),
  };
}

/** Takes the counters of the main node, which has the pool. */
export function poolFigures(before: Counters, after: Counters, seconds: number): PoolFigures | null {
  const tasks = after.tasksEnded - before.tasksEnded;
  if (tasks === 0) return null;
  const threads = Math.max(1, after.poolThreads);
  const ran = after.taskRunMicroseconds - before.taskRunMicroseconds;
  return {
    threads,
    tasks,
    busyShare: Math.min(1, ran / (1e6 * seconds * threads)),
    meanMicroseconds: ran / tasks,
    waitMicroseconds: (after.taskWaitMicroseconds - before.taskWaitMicroseconds) / tasks,
  };
}

function merged(group: readonly Calls[]): Calls {
  const total = noCalls();
  for (const name of ['calls', 'running', 'awaiting', 'waited', 'stamped'] as const)
    total[name] = sum(group.map((each) => each[name]));
  return { ...total, longest: Math.max(...group.map(({ longest }) => longest)) };
}

function callFigures(all: Calls, elapsed: number): Omit<CallFigures, 'definition'> {
  const { calls, running, awaiting, longest, waited, stamped } = all;
  return {
    calls,
    runningShare: running / elapsed,
    awaitingShare: awaiting / elapsed,
    meanMicroseconds: (1_000 * timeOf(all)) / Math.max(1, calls),
    longestMicroseconds: 1_000 * longest,
    waitMicroseconds: stamped === 0 ? null : (1_000 * waited) / stamped,
  };
}
