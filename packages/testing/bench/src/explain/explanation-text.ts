/** Formats the explanation of a result. */

import { aligned, duration, figure, percent } from '../format.ts';
import type { CallFigures, Explanation } from './explanation.ts';

/** The rows of the tables of handlers and actors. */
const ROWS_MAX = 5;
const CALL_HEADINGS = ['calls', 'running', 'awaiting', 'mean', 'longest', 'mailbox wait'];
const NO_BOTTLENECK =
  'No thread, actor or disk limited the operations. Unless the operations wait for something outside Troupe, raise --concurrency or --rate.';

const integer = (value: number): string => value.toLocaleString('en');

const callCells = (figures: CallFigures): string[] => [
  integer(figures.calls),
  percent(figures.runningShare),
  percent(figures.awaitingShare),
  duration(figures.meanMicroseconds),
  duration(figures.longestMicroseconds),
  figures.waitMicroseconds === null ? '-' : duration(figures.waitMicroseconds),
];

/** Returns blocks of lines: the bottlenecks, and then a table for each kind of part that was in use. */
export function explanationBlocks(explanation: Explanation): string[][] {
  const { seconds, operationsPerSecond, bottlenecks, nodes, missingNodes, handlers, actors, stores, pool } =
    explanation;
  const summary = [
    `Bottlenecks, from an extra round of ${figure(seconds)} s at ${figure(operationsPerSecond)} operations/s:`,
    ...(bottlenecks.length === 0 ? [NO_BOTTLENECK] : bottlenecks.map(({ text }) => `- ${text}`)),
    ...missingNodes.map((node) => `Node ${node} is left out, because it exited or did not answer.`),
  ];
  const tables = [
    [
      ['node', 'busy', 'CPU', 'in handlers', 'calls', 'actors'],
      ...nodes.map(({ node, busyShare, cpuShare, handlerShare, calls, actors: count }) => [
        node,
        ...[busyShare, cpuShare, handlerShare].map(percent),
        ...[calls, count].map(integer),
      ]),
    ],
    [
      ['handler', ...CALL_HEADINGS],
      ...handlers.slice(0, ROWS_MAX).map((each) => [`${each.definition}.${each.handler}`, ...callCells(each)]),
    ],
    [
      ['actor', 'node', ...CALL_HEADINGS],
      ...actors.slice(0, ROWS_MAX).map((each) => [each.actor, each.node, ...callCells(each)]),
    ],
    [
      ['store', 'node', 'syncs', 'waiting for the disk', 'mean'],
      ...stores
        .slice(0, ROWS_MAX)
        .map((each) => [
          each.store,
          each.node,
          integer(each.syncs),
          percent(each.diskShare),
          duration(each.meanMicroseconds),
        ]),
    ],
    [
      ['task pool', 'busy', 'tasks', 'mean', 'wait'],
      ...(pool === null ? [] : [pool]).map((each) => [
        `${each.threads} ${each.threads === 1 ? 'thread' : 'threads'}`,
        percent(each.busyShare),
        integer(each.tasks),
        duration(each.meanMicroseconds),
        duration(each.waitMicroseconds),
      ]),
    ],
  ];
  return [summary, ...tables.filter((rows) => rows.length > 1).map(aligned)];
}
