/** The table of metrics. Both the OpenTelemetry instruments and the Prometheus text are derived from it. */

import type { Counters, DeadLetterReason } from '@troupe/actors';
import { BUCKETS, type HandlerReport, type MailboxReport, type NodeReport } from './node-report.ts';

/** Everything that is known about one node at a collection. */
export interface NodeReading extends NodeReport {
  readonly node: string;
  readonly isUp: boolean;
  readonly counters: Counters;
}

export interface Sample {
  readonly value: number;
  /** The labels other than `node`. */
  readonly labels?: Readonly<Record<string, string>>;
  /** The series of a histogram that the sample belongs to. */
  readonly part?: (typeof HISTOGRAM_PARTS)[number];
}

export interface Metric {
  /** The OpenTelemetry name. */
  readonly name: string;
  /** A histogram measures seconds. */
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  samples(reading: NodeReading): readonly Sample[];
}

export const HISTOGRAM_PARTS = ['bucket', 'sum', 'count'] as const;

const DEAD_LETTERS: Readonly<Record<DeadLetterReason, keyof Counters>> = {
  stopped: 'deadStopped',
  overflow: 'deadOverflow',
  coalesced: 'deadCoalesced',
  'node-down': 'deadNodeDown',
  'lost-with-node': 'deadLostWithNode',
  quarantined: 'deadQuarantined',
  malformed: 'deadMalformed',
  revoked: 'deadRevoked',
};

const ofNode = (type: 'counter' | 'gauge', name: string, counter: keyof Counters, help: string): Metric => ({
  name,
  type,
  help,
  samples: ({ counters }) => [{ value: counters[counter] }],
});

const ofMailboxes = (name: string, field: Exclude<keyof MailboxReport, 'definition'>, help: string): Metric => ({
  name,
  type: 'gauge',
  help,
  samples: ({ mailboxes }) =>
    mailboxes.map((each) => ({ value: each[field], labels: { definition: each.definition } })),
});

function histogram({ definition, handler, seconds, buckets }: HandlerReport): Sample[] {
  const labels = { definition, handler };
  let count = 0;
  const cumulative = buckets.map((calls, index): Sample => {
    count += calls;
    return { part: 'bucket', value: count, labels: { ...labels, le: String(BUCKETS[index] ?? '+Inf') } };
  });
  return [...cumulative, { part: 'sum', value: seconds, labels }, { part: 'count', value: count, labels }];
}

export const METRICS: readonly Metric[] = [
  {
    name: 'troupe.node.up',
    type: 'gauge',
    help: '1 if the node is up, otherwise 0.',
    samples: ({ isUp }) => [{ value: isUp ? 1 : 0 }],
  },
  ofNode('counter', 'troupe.messages.enqueued', 'enqueued', 'Messages and signals that entered a mailbox.'),
  ofNode('counter', 'troupe.messages.finished', 'ended', 'Messages and signals that were handled or discarded.'),
  ofNode('counter', 'troupe.messages.slow', 'slowMessages', 'Messages that exceeded slowMessage or slowHandler.'),
  ofNode('gauge', 'troupe.messages.stashed', 'stashed', 'Messages that actors have stashed.'),
  ofNode('gauge', 'troupe.messages.outbound', 'waiting', 'Messages that wait to be sent to another node.'),
  ofNode('counter', 'troupe.asks', 'asks', 'Asks made.'),
  ofNode('counter', 'troupe.asks.timed_out', 'asksTimedOut', 'Asks that timed out.'),
  ofNode('counter', 'troupe.actors.spawned', 'spawned', 'Actors started.'),
  ofNode('counter', 'troupe.actors.stopped', 'stopped', 'Actors stopped permanently.'),
  ofNode('counter', 'troupe.actors.failed', 'failed', 'Actor failures.'),
  ofNode('counter', 'troupe.actors.restarted', 'restarted', 'Actor restarts.'),
  ofNode('counter', 'troupe.actors.paused', 'blocked', 'Times that backpressure paused an actor.'),
  ofNode('counter', 'troupe.deadlocks', 'deadlocks', 'Deadlocks detected between asks.'),
  ofNode('counter', 'troupe.frames.rejected', 'framesRefused', 'Malformed frames from other nodes.'),
  {
    name: 'troupe.dead_letters',
    type: 'counter',
    help: 'Messages that were not delivered to a handler.',
    samples: ({ counters }) =>
      Object.entries(DEAD_LETTERS).map(([reason, counter]) => ({ value: counters[counter], labels: { reason } })),
  },
  ofMailboxes('troupe.actors.running', 'actors', 'Actors that have started and not stopped.'),
  ofMailboxes('troupe.mailbox.depth', 'depth', 'Queued messages in all mailboxes of a definition.'),
  ofMailboxes('troupe.mailbox.depth.max', 'depthMax', 'Queued messages in the fullest mailbox of a definition.'),
  {
    name: 'troupe.handler.duration',
    type: 'histogram',
    help: 'The time from the start of a handler until it returns or its promise settles.',
    samples: ({ handlers }) => handlers.flatMap(histogram),
  },
  {
    name: 'troupe.handler.errors',
    type: 'counter',
    help: 'Handler calls that threw, including those that only rejected their ask.',
    samples: ({ handlers }) =>
      handlers.map(({ definition, handler, errors }) => ({ value: errors, labels: { definition, handler } })),
  },
];
