/**
 * A random run of a broadcast core. The seed determines the group size, faults, crashes and broadcasts. A fault-free
 * phase at the end lets the remaining messages arrive.
 */
import type { Core, CoreShape, NodeId } from '@troupe/protocol';
import { type CoreRun, Random, TestNetwork } from '@troupe/protocol/testing';
import type { BroadcastIndication, BroadcastRequest } from '../group.ts';
import type { History, Outcome, Property } from './properties.fixture.ts';

/** The number of seeds tried for each property of each layer. */
export const SEEDS = 1_000;

export interface ScenarioOptions {
  /** The length of the final fault-free phase. Defaults to `CALM_TICKS`. */
  readonly calmTicks?: number;
  readonly lossPerMille: number;
  readonly duplicatePerMille: number;
  readonly delayMax: number;
  /** Returns the maximum number of crashes for a group of this size. */
  readonly crashesMax: (nodes: number) => number;
  /** Additional options for the core. */
  readonly options?: object;
  readonly record?: boolean;
}

/** The network loses, duplicates and reorders messages, and a minority of nodes may crash. */
export const MINORITY_CRASHES: ScenarioOptions = {
  lossPerMille: 300,
  duplicatePerMille: 150,
  delayMax: 12,
  crashesMax: (nodes) => Math.ceil(nodes / 2) - 1,
};

/** The same network, but any number of nodes may crash. */
export const ANY_CRASHES: ScenarioOptions = { ...MINORITY_CRASHES, crashesMax: (nodes) => nodes };

/** The same network, but no node crashes. */
export const ALL_CORRECT: ScenarioOptions = { ...MINORITY_CRASHES, crashesMax: () => 0 };

/** The network is lossless, and the detector's period exceeds any round trip. Any number of nodes may crash. */
export const SYNCHRONOUS: ScenarioOptions = {
  ...ANY_CRASHES,
  lossPerMille: 0,
  duplicatePerMille: 0,
  delayMax: 4,
  options: { periodTicks: 9 },
};

/**
 * The failure detector makes mistakes at first. The run is long enough for its period to grow and leaders to settle.
 */
export const ELECTING: ScenarioOptions = { ...MINORITY_CRASHES, options: { periodTicks: 15 }, calmTicks: 400 };

const FAULTY_TICKS = 60;
const CALM_TICKS = 60;
const BROADCASTS = 6;

export type BroadcastShape = CoreShape & {
  Request: BroadcastRequest<string>;
  Indication: BroadcastIndication<string>;
};

export function runScenario<S extends BroadcastShape>(
  core: Core<S>,
  seed: number,
  options: ScenarioOptions,
): Outcome & { readonly runs: readonly CoreRun<S>[] } {
  const random = new Random(seed);
  const upTo = (max: number) => random.below(max + 1);
  const network = new TestNetwork<S>(core, {
    seed: seed + 1,
    nodes: 2 + random.below(4),
    options: (self, nodes) => ({ self, nodes, ...options.options }),
    faults: {
      lossPerMille: upTo(options.lossPerMille),
      duplicatePerMille: upTo(options.duplicatePerMille),
      delayMax: 1 + upTo(options.delayMax - 1),
      crashLossPerMille: upTo(1000),
    },
    record: options.record ?? false,
  });
  const { ids } = network;
  const anyone = () => ids[random.below(ids.length)] as NodeId;
  for (let i = 0; i < BROADCASTS; i++) {
    const id = anyone();
    // Often broadcast at the same tick, to exercise FIFO order.
    const at = upTo(3) === 0 ? 10 : upTo(FAULTY_TICKS - 20);
    network.after(at, () => network.request(id, { kind: 'broadcast', message: `m${i}` } as S['Request']));
  }
  for (let crashes = upTo(options.crashesMax(ids.length)); crashes > 0; crashes--) {
    const id = anyone();
    network.after(upTo(FAULTY_TICKS), () => network.crash(id));
  }
  network.run(FAULTY_TICKS);
  network.faults = { ...network.faults, lossPerMille: 0, duplicatePerMille: 0, delayMax: 1 };
  network.run(options.calmTicks ?? CALM_TICKS);
  const history = network.log.flatMap((entry): History[number][] => {
    const { node } = entry;
    if (entry.kind === 'request') return [{ kind: 'broadcast', node, message: entry.request.message }];
    if (entry.kind !== 'indication') return [];
    return [{ kind: 'deliver', node, from: entry.indication.from, message: entry.indication.message }];
  });
  const correct = ids.filter((id) => network.isCorrect(id));
  return { history, nodes: ids, correct, runs: network.runs };
}

export interface Verdict {
  /** The first seed that violates a property, with the violation. */
  readonly violation?: { readonly seed: number; readonly property: string; readonly what: string };
  /** Totals over all seeds, so that tests can check that the runs were not vacuous. */
  readonly deliveries: number;
  readonly crashes: number;
}

/** Tries seeds in order until a property is violated. */
export function checkSeeds<S extends BroadcastShape>(
  core: Core<S>,
  properties: Readonly<Record<string, Property>>,
  options: ScenarioOptions,
  seeds = SEEDS,
): Verdict {
  let deliveries = 0;
  let crashes = 0;
  for (let seed = 0; seed < seeds; seed++) {
    const outcome = runScenario(core, seed, options);
    deliveries += outcome.history.filter(({ kind }) => kind === 'deliver').length;
    crashes += outcome.nodes.length - outcome.correct.length;
    for (const [property, check] of Object.entries(properties)) {
      const [what] = check(outcome);
      if (what !== undefined) return { violation: { seed, property, what }, deliveries, crashes };
    }
  }
  return { deliveries, crashes };
}
