/** The options of `simulation`, with their defaults and validation. */
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { AnyShape, CoreShape, Ticks } from '@troupe/protocol';
import { type ClientWorld, DURABILITY_FAULTS, type SomeFaults } from '@troupe/sim';
import { has } from '../core/handlers.ts';
import { areNamedFunctions, type Invariant } from './member-properties.ts';
import type { SimulatedMember } from './members.ts';
import type { OperatorCalls } from './operator.ts';
import type { OwnState, VolatileState } from './own-states.ts';
import type { Workload } from './workload.ts';

/** The options of `simulation`. */
export interface WorkloadOptions<S extends CoreShape = AnyShape, Parts = unknown> {
  /** Checks of the members' states, by name, which run after every event. */
  readonly invariants?: Readonly<Record<string, Invariant<OwnState<S>, VolatileState<S>, Parts>>>;
  /** Checks of the members' states, by name. Each must hold at some point once `settleTicks` have passed after the faults. */
  readonly eventually?: Readonly<
    Record<string, (members: readonly SimulatedMember<OwnState<S>, VolatileState<S>, Parts>[]) => boolean | string>
  >;
  /** Calls that an operator makes at random members during the faults. The workload's check does not see them. */
  readonly operator?: OperatorCalls;
  /** The number of members, or a range from which each seed picks it. @default [3, 5] */
  readonly nodes?: number | readonly [least: number, most: number];
  /** Whether the protocol makes progress only while all members are up. @default false, so a minority may stay down */
  readonly needsAll?: boolean;
  /** Overrides single limits of `DURABILITY_FAULTS`, and of outages of up to 1,600 ticks. */
  readonly faults?: SomeFaults;
  /** The length of the phase with faults, or a range from which each seed picks it. @default [1000, 4000] */
  readonly safetyTicks?: number | readonly [least: number, most: number];
  /** The number of clients that make random calls. @default 3 */
  readonly clients?: number;
  /** The number of keys. @default 2, or 26 in the seeds of `KEY_VALUE` and `LOG` that read only after the faults */
  readonly keys?: number;
  /** Schedules faults and calls of your own, at the start of each run. The workload's check sees the calls of its handlers. */
  readonly script?: (world: ClientWorld<S, readonly SimulatedMember<OwnState<S>, VolatileState<S>, Parts>[]>) => void;
  /** A variant of the protocol, which one member runs in half of the seeds. Clients and invariants avoid that member. */
  readonly liar?: { readonly step: unknown };
  /** The time without faults before the final calls, and the time that each later call gets. @default 2000 */
  readonly settleTicks?: number;
  /**
   * Whether some calls during the faults have a short timeout, which ends their generators. Pass false only if no client
   * has a timeout or a signal. @default true
   */
  readonly clientTimeouts?: boolean;
  /**
   * Whether a table with `previous` starts at its oldest version, and switches during the run. Pass false if the workload's
   * check accepts only the results of the latest version. @default true
   */
  readonly upgrade?: boolean;
}

const OUTAGE_TICKS_MAX = 1_600 as Ticks;

const DEFAULTS = {
  invariants: undefined,
  eventually: undefined,
  operator: {},
  nodes: [3, 5],
  needsAll: undefined,
  faults: undefined,
  safetyTicks: [1_000, 4_000],
  clients: 3,
  keys: undefined,
  script: undefined,
  liar: undefined,
  settleTicks: 2_000,
  clientTimeouts: true,
  upgrade: true,
} as const satisfies Record<keyof WorkloadOptions, unknown>;

type Optional = 'invariants' | 'eventually' | 'keys' | 'script' | 'liar';
export type Settings = Required<Omit<WorkloadOptions, Optional>> & Pick<WorkloadOptions, Optional>;

/** The simulator validates `nodes`, `faults` and `safetyTicks`. @throws TROUPE_OPTION_INVALID */
export function settingsOf(options: WorkloadOptions, { isEventual, calls }: Workload): Settings {
  mustHaveOnly('simulation', options, Object.keys(DEFAULTS));
  const given = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
  const settings = { ...DEFAULTS, needsAll: isEventual === true, ...given } as unknown as Settings;
  const {
    needsAll,
    upgrade,
    clientTimeouts,
    settleTicks,
    keys = 1,
    clients,
    script,
    liar,
    faults,
    operator,
  } = settings;
  for (const [name, flag] of Object.entries({ needsAll, upgrade, clientTimeouts }))
    if (typeof flag !== 'boolean') throw optionInvalid(name, 'true or false', flag);
  for (const [name, count] of Object.entries({ settleTicks, keys }))
    if (!Number.isSafeInteger(count) || count < 1) throw optionInvalid(name, 'a positive integer', count);
  if (!Number.isSafeInteger(clients) || clients < 0) throw optionInvalid('clients', 'a non-negative integer', clients);
  if (script !== undefined && typeof script !== 'function') throw optionInvalid('script', 'a function', script);
  if (liar !== undefined && typeof liar?.step !== 'function')
    throw optionInvalid('liar', 'the result of protocol', liar);
  if (!areNamedFunctions(operator))
    throw optionInvalid('operator', 'an object with a function for each handler', operator);
  for (const handler of Object.keys(operator))
    if (has(calls, handler))
      throw optionInvalid('operator', 'a list of handlers that the workload does not call', handler);
  return {
    ...settings,
    faults: {
      ...faults,
      links: { outageMax: OUTAGE_TICKS_MAX, ...faults?.links },
      processes: { ...DURABILITY_FAULTS.processes, ...(needsAll && { staysDown: () => 0 }), ...faults?.processes },
      disks: { ...DURABILITY_FAULTS.disks, ...faults?.disks },
    },
  };
}
