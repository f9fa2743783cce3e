/**
 * Picks, at the start of a run, which of the allowed faults are enabled and how strong they are.
 *
 * @paper Groce et al.: Swarm testing (ISSTA 2012)
 */
import { assertOption, type Choose } from '@troupe/protocol';
import {
  type ClockFaults,
  type DiskFaults,
  FAULTS,
  type FaultBounds,
  type LinkFaults,
  type ProcessFaults,
} from './faults.ts';
import { isCount } from './is-count.ts';
import type { SystemModel } from './system-model.ts';

/** With more drift, a clock would stop or run backward. */
const DRIFT_MAX = 999_999;
/** The limit for delays, offsets and jumps. Signed values are chosen from a range twice this size. */
const TICKS_MAX = 2 ** 30;

/** The prefix of the choice labels used here. */
export const SWARM = 'swarm ';

/** The distribution of message delays. */
export type DelaySpread = 'even' | 'long-tailed';

export interface DrawnFaults extends FaultBounds {
  /**
   * Whether nodes crash in this run. A separate flag, because `processes.crashes` also limits other kinds of faulty
   * node.
   */
  readonly hasCrashes: boolean;
  readonly delaySpread: DelaySpread;
}

/** Overrides for any subset of the fault limits. */
export type SomeFaults = { readonly [K in keyof FaultBounds]?: Partial<FaultBounds[K]> };

/** Merges a simulation's fault limits with `FAULTS`, and removes the faults that its system model rules out. */
export function faultBounds(given: SomeFaults | undefined, model: SystemModel): FaultBounds {
  const links = { ...FAULTS.links, ...given?.links };
  const processes = { ...FAULTS.processes, ...given?.processes };
  const disks = { ...FAULTS.disks, ...given?.disks };
  const clocks = { ...FAULTS.clocks, ...given?.clocks };
  assertBounds({ links, processes, disks, clocks });
  if (model.kind !== 'synchronous') return { links, processes, disks, clocks };
  return {
    links: {
      ...links,
      lossPerMille: 0,
      partitions: false,
      delayMax: Math.min(links.delayMax, model.delta - 1) as LinkFaults['delayMax'],
    },
    // Omission is a process failure, so a synchronous system can have it. It is opt-in there.
    processes: { ...processes, pauses: false, slow: false, omission: given?.processes?.omission ?? false },
    disks,
    clocks,
  };
}

/** @throws TROUPE_CORE_OPTIONS */
export function assertBounds(bounds: Partial<FaultBounds>): void {
  for (const [name, value] of Object.values(bounds).flatMap((faults) => Object.entries(faults))) {
    if (value === undefined) continue;
    const most = mostOf(name);
    if (name === 'crashes' || name === 'staysDown')
      assertOption(typeof value === 'function', `${name} to be a function of the number of nodes`, value);
    else if (most === undefined) assertOption(typeof value === 'boolean', `${name} to be a boolean`, value);
    else assertOption(isCount(value, most), `${name} to be an integer from 0 to ${most}`, value);
  }
}

/** Returns the maximum of a numeric fault limit, or `undefined` for a boolean one. */
function mostOf(fault: string): number | undefined {
  if (fault.endsWith('PerMille')) return 1_000;
  if (fault === 'driftPerMillion') return DRIFT_MAX;
  return fault.endsWith('Max') ? TICKS_MAX : undefined;
}

/** If every choice is 0, no faults are enabled. */
export function drawFaults(bounds: FaultBounds, choose: Choose): DrawnFaults {
  const { isOn, upTo } = draws(choose);
  const { links, processes, disks, clocks } = bounds;
  return {
    links: {
      delayMax: upTo('delay', links.delayMax),
      lossPerMille: upTo('loss', links.lossPerMille),
      duplicatePerMille: upTo('duplication', links.duplicatePerMille),
      fifo: links.fifo,
      partitions: isOn('partitions', links.partitions),
    },
    delaySpread: isOn('long tail', links.delayMax > 0) ? 'long-tailed' : 'even',
    hasCrashes: isOn('crashes'),
    processes: drawProcessFaults(processes, isOn),
    disks: drawDiskFaults(disks, choose),
    clocks: {
      driftPerMillion: upTo('drift', clocks.driftPerMillion),
      offsetMax: upTo('offset', clocks.offsetMax),
      jumpMax: upTo('jump', clocks.jumpMax),
    } satisfies ClockFaults,
  };
}

export function drawDiskFaults(bounds: DiskFaults, choose: Choose): DiskFaults {
  const { isOn, upTo } = draws(choose);
  return {
    delayMax: upTo('disk delay', bounds.delayMax),
    loseUnsynced: bounds.loseUnsynced,
    failurePerMille: upTo('disk failure', bounds.failurePerMille),
    full: isOn('disk full', bounds.full),
  };
}

function draws(choose: Choose) {
  const isOn = (label: string, allowed = true) => allowed && choose(`${SWARM}${label}`, 2) === 1;
  const upTo = <T extends number>(label: string, most: T): T =>
    (isOn(label, most > 0) ? 1 + choose(`${SWARM}${label} strength`, most) : 0) as T;
  return { isOn, upTo };
}

function drawProcessFaults(bounds: ProcessFaults, isOn: (label: string, allowed?: boolean) => boolean): ProcessFaults {
  return {
    ...bounds,
    crashesInWrites: isOn('crashes in writes', bounds.crashesInWrites === true),
    pauses: isOn('pauses', bounds.pauses),
    slow: isOn('slow', bounds.slow),
    omission: isOn('omission', bounds.omission),
    powerLoss: isOn('power loss', bounds.powerLoss === true),
  };
}
