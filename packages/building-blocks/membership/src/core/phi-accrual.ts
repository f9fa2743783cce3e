/**
 * The phi-accrual failure detector. It reports a level of suspicion that adapts to the observed heartbeat intervals: at
 * phi = 3, the chance that a heartbeat is merely this late is 1 in 1,000.
 *
 * @paper Hayashibara, Défago, Yared and Katayama, "The φ Accrual Failure Detector" (2004)
 */
import { assertOption, type Core, type NodeId, type Shape, sortedIds, type Ticks } from '@troupe/protocol';

/** The settings of a phi-accrual detector. Times use the caller's unit, usually milliseconds. */
export interface PhiSettings {
  /** The expected time between heartbeats. It is the estimate until the second heartbeat arrives. */
  readonly heartbeatInterval: number;
  /** The phi at which a member is suspected. */
  readonly threshold: number;
  /** The number of recent intervals that the estimate uses. */
  readonly windowSize: number;
  /** A lower bound for the standard deviation, so that very regular heartbeats do not make the detector oversensitive. */
  readonly deviationMin: number;
  /** A pause that is tolerated on top of the mean interval, for example for garbage collection. */
  readonly acceptablePause: number;
}

/** The default settings. */
const PHI_DEFAULTS: PhiSettings = {
  heartbeatInterval: 1_000,
  threshold: 8,
  windowSize: 200,
  deviationMin: 100,
  acceptablePause: 0,
};

/** @internal */
interface Arrivals {
  last: number | null;
  readonly intervals: number[];
}

/**
 * Watches the heartbeats of one peer. The caller supplies the time.
 *
 * @example
 * const detector = new PhiAccrualDetector({ heartbeatInterval: 500 });
 * socket.on('pong', () => detector.heartbeat(performance.now()));
 * if (!detector.isAvailable(performance.now())) reconnect();
 */
export class PhiAccrualDetector {
  readonly #settings: PhiSettings;
  readonly #arrivals: Arrivals = { last: null, intervals: [] };

  /** @throws TROUPE_CORE_OPTIONS */
  constructor(options: Partial<PhiSettings> = {}) {
    this.#settings = phiSettingsOf(options);
  }

  /** Records a heartbeat. */
  heartbeat(now: number): void {
    recordArrival(this.#arrivals, this.#settings, checkedTime(now));
  }

  /** Returns the level of suspicion, which is 0 before the first heartbeat. */
  phi(now: number): number {
    return phiOf(this.#arrivals, this.#settings, checkedTime(now));
  }

  /** Returns whether phi is below the threshold. */
  isAvailable(now: number): boolean {
    return this.phi(now) < this.#settings.threshold;
  }
}

/** The types of {@link phiAccrualFailureDetector}. */
export type PhiAccrualFailureDetector = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] } & Partial<PhiSettings>;
  State: {
    readonly settings: PhiSettings;
    readonly peers: Map<NodeId, Arrivals & { suspected: boolean }>;
  };
  Message: { readonly kind: 'heartbeat' };
  Timer: 'heartbeat';
  Indication: { readonly kind: 'suspect' | 'restore'; readonly node: NodeId };
}>;

/**
 * A core in which every node of a fixed group sends heartbeats to all others. It emits the same indications as
 * `eventuallyPerfectFailureDetector` in `troupe/broadcast`, so `eventualLeaderDetector` can be stacked on it.
 */
export const phiAccrualFailureDetector: Core<PhiAccrualFailureDetector> = {
  name: 'phi-accrual-failure-detector',
  init: (options) => {
    const others = sortedIds(options.nodes).filter((id) => id !== options.self);
    const peers = new Map(others.map((id) => [id, { last: null, intervals: [], suspected: false }]));
    return { settings: phiSettingsOf(options), peers };
  },
  step({ settings, peers }, event, out) {
    if (event.kind === 'message') {
      const peer = peers.get(event.from);
      if (peer === undefined || event.message?.kind !== 'heartbeat') out.ignore('not a heartbeat of a peer');
      else recordArrival(peer, settings, event.now);
      return;
    }
    for (const [node, peer] of peers) {
      out.send(node, { kind: 'heartbeat' });
      // The start counts as a heartbeat, so that a peer that never sends one is suspected too.
      peer.last ??= event.now;
      const suspected = phiOf(peer, settings, event.now) >= settings.threshold;
      if (suspected !== peer.suspected) out.indicate({ kind: suspected ? 'suspect' : 'restore', node });
      peer.suspected = suspected;
    }
    out.setTimer('heartbeat', Math.ceil(settings.heartbeatInterval) as Ticks);
  },
};

function phiSettingsOf(options: Partial<PhiSettings>): PhiSettings {
  const settings = { ...PHI_DEFAULTS };
  for (const name of Object.keys(settings) as (keyof PhiSettings)[]) {
    const value = (settings[name] = options[name] ?? settings[name]);
    const isValid = Number.isFinite(value) && (value > 0 || (value === 0 && name === 'acceptablePause'));
    assertOption(isValid, `${name} to be a positive number`, value);
  }
  assertOption(Number.isInteger(settings.windowSize), 'windowSize to be an integer', settings.windowSize);
  return settings;
}

function checkedTime(now: number): number {
  assertOption(Number.isFinite(now), 'the time to be a finite number', now);
  return now;
}

function recordArrival(arrivals: Arrivals, settings: PhiSettings, now: number): void {
  const { last, intervals } = arrivals;
  if (last !== null) {
    if (now < last) return;
    // An outage in the window would delay the detection of the next one. The first interval starts from the estimate.
    if (intervals.length === 0) intervals.push(settings.heartbeatInterval);
    const { mean, deviation } = distributionOf(intervals, settings);
    intervals.push(Math.min(now - last, 2 * (mean + settings.acceptablePause + deviation)));
    if (intervals.length > settings.windowSize) intervals.shift();
  }
  arrivals.last = now;
}

function distributionOf(intervals: readonly number[], settings: PhiSettings): { mean: number; deviation: number } {
  if (intervals.length === 0) return { mean: settings.heartbeatInterval, deviation: settings.deviationMin };
  const mean = intervals.reduce((sum, interval) => sum + interval, 0) / intervals.length;
  const variance = intervals.reduce((sum, interval) => sum + (interval - mean) ** 2, 0) / intervals.length;
  return { mean, deviation: Math.max(Math.sqrt(variance), settings.deviationMin) };
}

/** Computes -log10 of the normal distribution's tail, with the logistic approximation of Bowling et al. (2009). */
function phiOf({ last, intervals }: Arrivals, settings: PhiSettings, now: number): number {
  if (last === null) return 0;
  const { mean, deviation } = distributionOf(intervals, settings);
  const z = (now - last - mean - settings.acceptablePause) / deviation;
  const logOdds = z * (1.5976 + 0.07056 * z * z);
  // This is ln(1 + e^logOdds), in a form that does not overflow.
  return (Math.max(logOdds, 0) + Math.log1p(Math.exp(-Math.abs(logOdds)))) / Math.LN10;
}
