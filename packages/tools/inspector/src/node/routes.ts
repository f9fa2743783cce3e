/** The requests that a node answers. Each reads the node's own memory, or a service that was started on it. */

import { getHeapStatistics } from 'node:v8';
import { readCounters } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { NodeSample, Params } from '../answers.ts';
import { describeActor, describeActors, isServiceActor, listActors, listChildren } from './actors.ts';
import { listEntities, readEntity } from './entities.ts';
import { readMember, setIsolated } from './members.ts';
import { listDefined, listLocks, readMembers, readRing, transferLeadership } from './protocols.ts';
import {
  changeMessage,
  listFailedMessages,
  listMessages,
  listQueues,
  pauseQueue,
  purgeQueue,
  readQueue,
  resumeQueue,
} from './queues.ts';
import { cancelSaga, listSagas, readSaga, retrySaga } from './sagas.ts';
import { listSchedules, unschedule } from './schedules.ts';
import { cancelRun, listRuns, readRun, retryRun } from './workflows.ts';

export const NODE_ROUTES: Readonly<Record<string, (kernel: BareKernel, params: Params) => unknown>> = {
  usage: readUsage,
  actors: listActors,
  actor: describeActor,
  rows: describeActors,
  children: listChildren,
  'is-service': isServiceActor,
  defined: listDefined,
  members: readMembers,
  member: readMember,
  isolate: setIsolated(true),
  heal: setIsolated(false),
  transfer: transferLeadership,
  ring: readRing,
  locks: listLocks,
  entities: listEntities,
  entity: readEntity,
  'saga runs': listSagas,
  'saga run': readSaga,
  'saga retry': retrySaga,
  'saga cancel': cancelSaga,
  'workflow runs': listRuns,
  'workflow run': readRun,
  'workflow retry': retryRun,
  'workflow cancel': cancelRun,
  queues: listQueues,
  'failed-messages': listFailedMessages,
  requeue: changeMessage('requeue'),
  queue: readQueue,
  messages: listMessages,
  'cancel-message': changeMessage('cancel'),
  discard: changeMessage('discard'),
  pause: pauseQueue,
  resume: resumeQueue,
  purge: purgeQueue,
  schedules: listSchedules,
  unschedule,
};

function readUsage(kernel: BareKernel): Partial<NodeSample> {
  const { user, system } = process.threadCpuUsage();
  const { enqueued, begun, spawned, stopped } = readCounters(kernel.stats);
  const heap = getHeapStatistics().used_heap_size;
  return { cpu: (user + system) / 1_000, heap, depth: enqueued - begun, actors: spawned - stopped };
}
