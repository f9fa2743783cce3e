/** The metrics of health, the task pool and services. Each service reports samples under these names to its node's registry. */

import type { Counters, HealthPart } from '@troupe/actors';
import { SERIES_BUCKETS } from '@troupe/actors/host';
import { histogram, type Metric, type Sample } from './metric.ts';

function reported(name: string, type: Metric['type'], help: string, unit?: Metric['unit']): Metric {
  return {
    name,
    type,
    help,
    ...(unit && { unit }),
    samples: ({ services }) =>
      services
        .filter(({ metric }) => metric === name)
        .flatMap(({ labels, value, buckets }) =>
          type === 'histogram' ? histogram(labels, SERIES_BUCKETS, buckets ?? [], value) : [{ labels, value }],
        ),
  };
}

function ofGroups(
  name: string,
  help: string,
  read: (group: NonNullable<HealthPart['group']>) => number | undefined,
): Metric {
  const sampleOf = ({ kind = '', name, group }: HealthPart): Sample[] => {
    const value = group && read(group);
    return value === undefined ? [] : [{ value, labels: { kind, name } }];
  };
  return { name, type: 'gauge', help, samples: ({ parts }) => parts.flatMap(sampleOf) };
}

const ofProcess = (name: string, field: 'isLive' | 'isReady', help: string): Metric => ({
  name,
  type: 'gauge',
  help,
  samples: ({ health }) => (health === undefined ? [] : [{ value: Number(health[field]) }]),
});

/** Only the main node has the task pool, and only it reports health. */
const ofPool = (name: string, counter: keyof Counters, help: string): Metric => ({
  name,
  type: 'gauge',
  help,
  samples: ({ health, counters }) => (health === undefined ? [] : [{ value: counters[counter] }]),
});

export const SERVICE_METRICS: readonly Metric[] = [
  ofProcess('troupe.health.live', 'isLive', '1 if the process is live, otherwise 0.'),
  ofProcess('troupe.health.ready', 'isReady', '1 if the process is ready, otherwise 0.'),
  {
    name: 'troupe.health.part.ok',
    type: 'gauge',
    help: '1 if a part of the health report has no problem, otherwise 0.',
    samples: ({ parts }) =>
      parts.map(({ type, kind = '', name, state }) => ({
        value: Number(state === 'ok'),
        labels: { type, kind, name },
      })),
  },
  reported('troupe.handlers.stuck', 'gauge', 'Handlers that have been awaiting for too long.'),
  ofPool('troupe.tasks.waiting', 'tasksWaiting', 'Tasks that wait for a thread of the pool.'),
  ofPool('troupe.tasks.running', 'tasksRunning', 'Tasks that have a thread of the pool.'),
  ofPool('troupe.pool.threads', 'poolThreads', 'Threads of the task pool.'),
  ofPool('troupe.pool.utilization', 'poolUtilization', 'The share of its capacity that the pool has used so far.'),
  reported('troupe.task.wait.duration', 'histogram', 'The time from when a task reaches the pool until it starts.'),
  reported('troupe.task.run.duration', 'histogram', 'The time from the start of a task until it ends.'),
  ofGroups('troupe.group.members', 'Members that count towards the majority.', ({ members }) => members.length),
  ofGroups('troupe.group.members.available', 'Members that answer and work.', ({ available }) => available.length),
  ofGroups('troupe.group.has_majority', '1 if enough members are available.', ({ hasMajority }) =>
    hasMajority === undefined ? undefined : Number(hasMajority),
  ),
  ofGroups('troupe.group.has_leader', '1 if the group has a leader.', ({ leader }) =>
    leader === undefined ? undefined : Number(leader !== null),
  ),
  reported('troupe.group.leader_changes', 'counter', 'Times that another member became the leader.'),
  reported('troupe.commit.duration', 'histogram', 'The time that a client waits for a batch of writes.'),
  reported('troupe.replication.lag', 'gauge', 'Committed log entries that a member has not applied.'),
  reported('troupe.store.size', 'gauge', 'The size of the files in the directory of a service.', 'bytes'),
  reported('troupe.entity.active', 'gauge', 'Entities in memory.'),
  reported('troupe.entity.shards.unowned', 'gauge', 'Shards whose owner is not known.'),
  reported('troupe.entity.reminder.delay', 'histogram', 'The time from when a reminder is due until it fires.'),
  reported(
    'troupe.entity.reminder.overdue',
    'gauge',
    'How long the oldest wake-up in the store has been due.',
    'seconds',
  ),
  reported('troupe.queue.messages', 'gauge', 'The messages of a queue or subscription, by state.'),
  reported('troupe.queue.completed', 'counter', 'Messages that consumers have completed.'),
  reported('troupe.queue.retried', 'counter', 'Retries of messages after a failure or a crash.'),
  reported(
    'troupe.queue.oldest_age',
    'gauge',
    'How long the first message has been due without a consumer.',
    'seconds',
  ),
  reported('troupe.queue.paused', 'gauge', '1 if a queue or subscription is paused, otherwise 0.'),
  reported('troupe.saga.parked', 'gauge', 'Sagas with a step that waits for an operator.'),
  reported('troupe.saga.set_aside', 'gauge', 'Sagas that do not run, because the definition lacks their version.'),
  reported('troupe.saga.stored', 'gauge', 'Sagas in the log.'),
  reported('troupe.saga.events', 'counter', 'Sagas that were started, resumed, completed, compensated or parked.'),
  reported('troupe.saga.step.attempts', 'counter', 'Attempts of a step that have ended.'),
  reported('troupe.saga.step.failures', 'counter', 'Attempts of a step that have failed.'),
  reported(
    'troupe.workflow.events',
    'counter',
    'Runs that were started, parked or ended, and attempts of steps that ended.',
  ),
  reported('troupe.workflow.parked', 'gauge', 'Runs that wait for an operator.'),
  reported('troupe.lock.waiting', 'gauge', 'Calls that wait for a lock.'),
  reported('troupe.lock.wait.duration', 'histogram', 'The time from a call until its lock is granted or denied.'),
  reported('troupe.lock.lost', 'counter', 'Locks that were lost while they were held.'),
  reported('troupe.cache.hits', 'counter', 'Reads that found a value, including those of near caches.'),
  reported('troupe.cache.misses', 'counter', 'Reads that found no value.'),
  reported('troupe.cache.evictions', 'counter', 'Entries that were removed to respect a limit.'),
  reported('troupe.cache.entries', 'gauge', 'Entries, not counting replicas.'),
  reported('troupe.cache.size', 'gauge', 'The size of the keys and values, not counting replicas.', 'bytes'),
  reported('troupe.dht.keys', 'gauge', 'Keys that a member stores, including replicas and hints.'),
  reported('troupe.dht.hints', 'gauge', 'Entries that a member holds for other members.'),
  reported('troupe.dht.lost_partitions', 'gauge', 'Partitions that have lost every replica.'),
];
