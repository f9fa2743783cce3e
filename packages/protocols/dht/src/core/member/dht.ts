/**
 * A member of a Dynamo-style replicated key-value store. Every member coordinates operations and stores replicas.
 *
 * The host must connect the core to a consensus group that runs `controlMachine`: it submits the commands that the core
 * proposes and passes committed rings back. A failure detector is optional and only makes operations faster.
 *
 * @paper DeCandia et al.: Dynamo: Amazon's highly available key-value store (SOSP 2007)
 */
import { hashKey } from '@troupe/hash-ring';
import { type Core, type Event, type NodeId, unreachable } from '@troupe/protocol';
import { type DhtOptions, settingsOf } from '../data/options.ts';
import { type DhtDurable, foldRecord, indexEntries } from '../data/records.ts';
import { errorOf, failure } from '../errors.ts';
import { countHints, handOff } from '../repair/handoff.ts';
import { acknowledgePurge, leadPurge } from '../repair/purge.ts';
import { coOwners, retryJobs, startJob } from '../repair/sync.ts';
import { checkSameLayout } from '../ring/ring.ts';
import { sweepExpired } from '../state/expiry.ts';
import { flush, metaChanged, noChanges, onPersisted, onPersistFailed, send } from '../state/journal.ts';
import { intervalOf, updateQuiescence } from '../state/quiescence.ts';
import { RULES, type Rules } from '../state/rules.ts';
import type { Dht, DhtState, Step } from '../state/state.ts';
import { scheduleTick, wakeIfBusy } from '../state/timer.ts';
import { retryBatches } from './coordinator.ts';
import { onMessage } from './on-message.ts';
import { onRequest } from './on-request.ts';
import { adoptRing, advanceTransition, enterEpoch, newTransfer, viewOf } from './ring-change.ts';

const WRITERS = 2 ** 30;
/** Each start takes its ids from a range of its own, so a reply to an earlier process matches no request. */
const IDS_PER_WRITER = 2 ** 22;

/** Creates the core with some of its decisions replaced. */
export function dhtWith(rules: Rules): Core<Dht> {
  return {
    name: 'dht',
    init,
    fold: foldRecord,
    step(state, event, out) {
      const step: Step = { state, out, now: event.now, rules };
      dispatch(step, event);
      acknowledgePurge(step);
      wakeIfBusy(step);
      if (state.journal.failure === null || event.kind === 'timeout') flush(step);
    },
  };
}

/**
 * The core of one member. `init` throws `TROUPE_DHT_INVALID` for invalid options, and `TROUPE_DHT_WRONG_RING` for records
 * of another member or store.
 *
 * @example
 * const ring = createRing({ store: 'sessions' }, nodes);
 * const driver = new CoreDriver(dht, { self, nodes, ring }, host);
 */
export const dht: Core<Dht> = dhtWith(RULES);

function init(options: DhtOptions, durable: DhtDurable | undefined): DhtState {
  const settings = settingsOf(options);
  const { self } = options;
  const meta = durable?.meta ?? null;
  const ring = meta?.ring ?? options.ring;
  const problem = checkSameLayout(ring.layout, options.ring.layout);
  if (problem !== undefined) throw errorOf(problem);
  if (meta !== null && meta.self !== self) {
    const message = `Member '${self}' was given the records of member '${meta.self}'. Give each member its own directory.`;
    throw errorOf(failure('TROUPE_DHT_WRONG_RING', message));
  }
  const { store, clock } = durable?.index ?? indexEntries(ring.layout, durable?.entries ?? []);
  const incarnation = meta?.incarnation ?? 0;
  return {
    self,
    origin: options.origin,
    settings,
    boot: { ring: options.ring, hasRecords: meta !== null, restarted: options.restarted === true },
    incarnation,
    writer: 0,
    nextId: 0,
    clock: Math.max(clock, meta?.clock ?? 0),
    generation: meta?.generation ?? 0,
    isOutdated: false,
    view: viewOf(ring, self, incarnation),
    suspected: [],
    full: [],
    sampleAtBytes: 0,
    memoryProblem: undefined,
    lostPartitions: [],
    store,
    actors: new Map(),
    journal: { open: noChanges(), writing: null, failure: null },
    batches: new Map(),
    transfer: newTransfer(0),
    jobs: [],
    handoff: null,
    handoffCursor: 0,
    purge: null,
    purged: new Map(),
    unacknowledgedPurge: null,
    due: { antiEntropy: 0, purge: 0, proposal: 0 },
    isIdle: false,
    isAsleep: false,
    hasChanged: true,
    changedAt: 0,
    isQuiescent: false,
    peerTurn: 0,
    accessed: undefined,
    counters: {
      reads: 0,
      writes: 0,
      failures: 0,
      readRepairs: 0,
      hintsStored: 0,
      hintsDelivered: 0,
      antiEntropyRepairs: 0,
      tombstonesPurged: 0,
    },
  };
}

function dispatch(step: Step, event: Event<Dht>): void {
  switch (event.kind) {
    case 'start':
      return onStart(step, event.restarted);
    case 'message':
      return onMessage(step, event.from, event.message);
    case 'request':
      return onRequest(step, event.id, event.request);
    case 'timeout':
      return onTick(step);
    case 'persisted':
      return onPersisted(step);
    case 'persist-failed':
      return onPersistFailed(step, event.reason);
    default:
      return unreachable(event);
  }
}

function onStart(step: Step, restarted: boolean): void {
  const { state, out, now } = step;
  const { self, boot, settings } = state;
  state.writer = (hashKey(`${self}@${now}`) + out.choose('writer', WRITERS)) % WRITERS;
  // Ids also serve as the writers of versions, and an entry's hash covers only their low 32 bits. Without the offset, one
  // pair of members in 1,024 would count from the same low bits, and repairs could mistake their versions for equal ones.
  state.nextId = state.writer * IDS_PER_WRITER + Math.floor((state.writer * IDS_PER_WRITER) / 2 ** 32);
  if ((restarted || boot.restarted) && !boot.hasRecords) {
    state.incarnation = state.writer + 1;
    state.view = viewOf(state.view.ring, self, state.incarnation);
  }
  if (!boot.hasRecords) metaChanged(state);
  state.due.antiEntropy = now + settings.antiEntropyTicks;
  state.due.purge = now + settings.purgeTicks;
  if (boot.ring.epoch > state.view.ring.epoch) adoptRing(step, boot.ring);
  else enterEpoch(step);
  // The ring may have changed while this member was down.
  for (const to of state.view.active) if (to !== self) send(step, to, { kind: 'ping' });
  scheduleTick(step, true);
}

function onTick(step: Step): void {
  const { state, now } = step;
  updateQuiescence(step);
  retryBatches(step);
  retryJobs(step);
  advanceTransition(step);
  if (now >= state.due.antiEntropy) exchangeWithPeer(step);
  if (state.view.me === null) return scheduleTick(step, false);
  const isSwept = sweepExpired(step);
  handOff(step);
  leadPurge(step);
  scheduleTick(step, !isSwept || countHints(state) > 0);
}

/** Runs anti-entropy with the next peer. A peer that shares no partition gets a ping, which spreads the ring and clock. */
function exchangeWithPeer(step: Step): void {
  const { state, now } = step;
  state.due.antiEntropy = now + intervalOf(state, state.settings.antiEntropyTicks);
  const peers = state.view.active.filter((id) => id !== state.self && !state.suspected.includes(id));
  if (peers.length === 0 || state.jobs.some(({ purpose }) => purpose === 'anti-entropy')) return;
  const peer = peers[(state.writer + state.peerTurn++) % peers.length] as NodeId;
  const sources = coOwners(state).filter((source) => source.peer === peer);
  if (sources.length === 0) send(step, peer, { kind: 'ping' });
  else startJob(step, 'anti-entropy', sources, null);
}
