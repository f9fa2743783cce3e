/** The metrics of the actors of a node. */

import type { Counters, DeadLetterReason } from '@troupe/actors';
import { histogram, type Metric } from './metric.ts';
import { BUCKETS, type MailboxReport } from './node-report.ts';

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

export const NODE_METRICS: readonly Metric[] = [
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
  ofNode('gauge', 'troupe.replies.pending', 'pendingReplies', 'Messages that wait for the work of ctx.later.'),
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
    help: 'The time from the start of a handler until it has finished, including the work of ctx.later.',
    samples: ({ handlers }) =>
      handlers.flatMap(({ definition, handler, buckets, seconds }) =>
        histogram({ definition, handler }, BUCKETS, buckets, seconds),
      ),
  },
  {
    name: 'troupe.handler.errors',
    type: 'counter',
    help: 'Handler calls that threw, including those that only rejected their ask.',
    samples: ({ handlers }) =>
      handlers.map(({ definition, handler, errors }) => ({ value: errors, labels: { definition, handler } })),
  },
];
