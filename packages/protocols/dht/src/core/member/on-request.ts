/** Validates and dispatches the host's requests. */
import type { RequestId } from '@troupe/protocol';
import { type Failure, failure, invalid } from '../errors.ts';
import { isArrayOf, isFields, isInteger, isString } from '../guards.ts';
import { checkDirectRequest } from '../messages/direct-requests.ts';
import { isCursor } from '../messages/messages.ts';
import type { DhtRequest, DhtStatus } from '../messages/requests.ts';
import { countHints } from '../repair/handoff.ts';
import { coOwners, progressOf, requestTransfer, startJob } from '../repair/sync.ts';
import { checkSameLayout, findMember, isLeaving, isRing } from '../ring/ring.ts';
import { outdated } from '../state/admission.ts';
import type { DhtState, Step } from '../state/state.ts';
import { startBatch } from './coordinator.ts';
import { onFetch, onReserve, onStore } from './direct-replica.ts';
import { adoptRing } from './ring-change.ts';
import { list, scan } from './scan.ts';

/** A member rejects `check` and `repair` while this many jobs are in progress. */
const JOBS_MAX = 16;

export function onRequest(step: Step, id: RequestId | null, request: DhtRequest): void {
  const { state, out } = step;
  const problem = checkRequest(state, request);
  if (problem !== undefined) {
    out.ignore('rejected request');
    return out.reply(id, problem);
  }
  switch (request.kind) {
    case 'batch':
      return startBatch(step, id, request);
    case 'fetch':
      return onFetch(step, id, request);
    case 'reserve':
      return onReserve(step, id, request);
    case 'store':
      return onStore(step, id, request);
    case 'list':
      return out.reply(id, state.isOutdated ? outdated(state) : list(step, request));
    case 'ring':
      adoptRing(step, request.ring);
      return out.reply(id, { kind: 'done' });
    case 'suspect':
      state.suspected = request.members.filter((member) => member !== state.self);
      return out.reply(id, { kind: 'done' });
    case 'transfer':
      return requestTransfer(step, id);
    case 'check':
    case 'repair':
      return startJob(step, request.kind, coOwners(state), id);
    case 'scan':
      return out.reply(id, scan(step, request.cursor, request.limit, request.prefix ?? ''));
    case 'status':
      return out.reply(id, statusOf(state));
  }
}

function checkRequest(state: DhtState, request: DhtRequest): Failure | undefined {
  if (!isFields(request)) return invalid('a request', request);
  switch (request.kind) {
    case 'batch':
      if (!Array.isArray(request.operations)) return invalid('an array of operations', request.operations);
      if (!isInteger(request.token)) return invalid('a session token', request.token);
      return isInteger(request.epoch) ? undefined : invalid('an integer epoch', request.epoch);
    case 'fetch':
    case 'reserve':
    case 'store':
      return checkDirectRequest(state.view.ring.layout, request);
    case 'list':
      if (!isCursor(request.cursor)) return invalid('a cursor from the previous page', request.cursor);
      if (!isInteger(request.limit, 1)) return invalid('a positive integer limit', request.limit);
      return isString(request.prefix) ? undefined : invalid('a string as the prefix', request.prefix);
    case 'ring':
      if (!isRing(request.ring)) return invalid('a ring', request.ring);
      return checkSameLayout(state.view.ring.layout, request.ring.layout);
    case 'suspect':
      return isArrayOf(request.members, isString) ? undefined : invalid('an array of member ids', request.members);
    case 'check':
    case 'repair':
      if (state.jobs.length < JOBS_MAX) return undefined;
      return failure(
        'TROUPE_DHT_UNAVAILABLE',
        `${JOBS_MAX} checks or repairs are in progress. Wait for one to finish.`,
      );
    case 'scan':
      if (!isInteger(request.cursor)) return invalid('a cursor from the previous page, or 0', request.cursor);
      if (!isInteger(request.limit, 1)) return invalid('a positive integer limit', request.limit);
      return isString(request.prefix ?? '') ? undefined : invalid('a string as the prefix', request.prefix);
    case 'transfer':
    case 'status':
      return undefined;
    default:
      return invalid('a known kind of request', (request as { kind: unknown }).kind);
  }
}

function statusOf(state: DhtState): DhtStatus {
  const { self, view, store, suspected, journal, counters } = state;
  const tombstones = store.tombstones.size;
  return {
    kind: 'status',
    member: self,
    role: roleOf(state),
    ring: view.ring,
    suspected,
    keys: store.sizes.reduce((sum, size) => sum + size, 0) - tombstones,
    tombstones,
    hints: countHints(state),
    lostPartitions: state.lostPartitions,
    transfer: progressOf(state),
    diskFailure: journal.failure,
    ...(state.isOutdated && { isOutdated: true }),
    ...(state.memoryProblem !== undefined && { memoryProblem: state.memoryProblem }),
    counters: { ...counters },
  };
}

function roleOf({ self, view: { me, ring } }: DhtState): DhtStatus['role'] {
  if (me === null) return 'outside';
  if (isLeaving(ring, self)) return 'leaving';
  return findMember(ring.members, self) === undefined || ring.lost.includes(self) ? 'joining' : 'active';
}
