import { type Core, type CoreShape, EffectRecorder, nodeId, stack, type Ticks, ticks } from '@troupe/protocol';
import { checkCore, mutate, Random, TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { eventualLeaderDetector } from './eventual-leader-detector.ts';
import { eventuallyPerfectFailureDetector } from './eventually-perfect-failure-detector.ts';
import { perfectFailureDetector } from './perfect-failure-detector.ts';
import { SEEDS } from './testing/scenario.fixture.ts';

const PERIOD = 10;
type Detector = CoreShape & { Indication: { kind: string } };

/** After this time, message delays are shorter than one period, but can still exceed half of one. */
const GLOBAL_STABILISATION = 400;
const STABLE_DELAY_MAX = PERIOD - 1;

/** Runs with random crashes of any node except the first. The delay bound may drop at `GLOBAL_STABILISATION`. */
function run<S extends Detector>(core: Core<S>, seed: number, delayMax: number, options: object = {}) {
  const random = new Random(seed);
  const network = new TestNetwork(core, {
    seed,
    nodes: 2 + random.below(3),
    options: (self, nodes) => ({ self, nodes, periodTicks: PERIOD, ...options }),
    faults: { delayMax, crashLossPerMille: 500 },
    record: seed < 20,
  });
  for (const id of network.ids.slice(1)) {
    if (random.below(2) === 0) network.after(random.below(60), () => network.crash(id));
  }
  network.run(GLOBAL_STABILISATION);
  network.faults = { ...network.faults, delayMax: Math.min(delayMax, STABLE_DELAY_MAX) };
  network.run(600);
  const told = network.log.filter((entry) => entry.kind === 'indication');
  return { network, told, correct: network.ids.filter((id) => network.isCorrect(id)) };
}

/** Returns the first seed for which `shows` is true, or `SEEDS` if there is none. */
function firstSeed(shows: (seed: number) => boolean): number {
  for (let seed = 0; seed < SEEDS; seed++) if (shows(seed)) return seed;
  return SEEDS;
}

describe(`the perfect failure detector, ${SEEDS} seeds`, () => {
  /** Finds the violations in one run: crashes that a correct node missed, and false detections. */
  function wrong(seed: number, delayMax: number, core = perfectFailureDetector) {
    const { network, told, correct } = run(core, seed, delayMax);
    const detected = (by: string, node: string) =>
      told.some((entry) => entry.kind === 'indication' && entry.node === by && entry.indication.node === node);
    const crashed = network.ids.filter((id) => !correct.includes(id));
    const incomplete = correct.flatMap((by) => crashed.filter((id) => !detected(by, id)));
    const inaccurate = told.filter((entry, index) => {
      if (entry.kind !== 'indication') return false;
      const before = network.log.slice(0, network.log.indexOf(told[index] as typeof entry));
      return !before.some((earlier) => earlier.kind === 'crash' && earlier.node === entry.indication.node);
    });
    checkCore(core, network.runs);
    return { incomplete, inaccurate: inaccurate.length, detections: told.length };
  }

  it('detects every crash and no correct node if round trips are shorter than the period', () => {
    let detections = 0;
    for (let seed = 0; seed < SEEDS; seed++) {
      const result = wrong(seed, PERIOD / 2 - 1);
      expect({ seed, ...result }).toMatchObject({ seed, incomplete: [], inaccurate: 0 });
      detections += result.detections;
    }
    expect(detections).toBeGreaterThan(SEEDS / 2);
  });

  it('fails the check if it treats every node as alive after the first period', () => {
    const trusting = mutate(perfectFailureDetector, {
      after: (event, { alive, others }) => {
        if (event.kind === 'timeout') for (const id of others) alive.add(id);
      },
    });
    expect(firstSeed((seed) => wrong(seed, PERIOD / 2 - 1, trusting).incomplete.length > 0)).toBeLessThan(20);
  });

  it('fails the check if it waits only half a period', () => {
    const hasty = mutate(perfectFailureDetector, {
      out: (out) => ({ setTimer: (timer, delay) => out.setTimer(timer, ticks(Math.floor(delay / 2))) }),
    });
    expect(firstSeed((seed) => wrong(seed, PERIOD / 2 - 1, hasty).inaccurate > 0)).toBeLessThan(20);
  });

  it('reports correct nodes as crashed if the system is not synchronous', () => {
    expect(Array.from({ length: 20 }, (_, seed) => wrong(seed, PERIOD * 2).inaccurate).some((count) => count > 0)).toBe(
      true,
    );
  });
});

describe(`the eventually perfect failure detector, ${SEEDS} seeds`, () => {
  /** Finds the correct nodes whose final suspicions are wrong, and counts changes late in the run. */
  function wrong(seed: number, options: object = {}) {
    const { network, told, correct } = run(eventuallyPerfectFailureDetector, seed, PERIOD * 2, options);
    const crashed = network.ids.filter((id) => !correct.includes(id));
    const unsettled = correct.filter((id) => String([...network.state(id).suspected].sort()) !== String(crashed));
    const late = told.filter(({ at, node }) => at > 800 && correct.includes(node)).length;
    checkCore(eventuallyPerfectFailureDetector, network.runs);
    return { unsettled, late, told: told.length };
  }

  it('eventually suspects exactly the crashed nodes, even if delays exceed its initial period', () => {
    let restored = 0;
    for (let seed = 0; seed < SEEDS; seed++) {
      const result = wrong(seed);
      expect({ seed, ...result }).toMatchObject({ seed, unsettled: [], late: 0 });
      restored += result.told;
    }
    expect(restored).toBeGreaterThan(SEEDS);
  });

  it('fails the check if its period does not grow', () => {
    const fixed = { periodTicksMax: ticks(PERIOD) };
    expect(Array.from({ length: 20 }, (_, seed) => wrong(seed, fixed).late).some((count) => count > 0)).toBe(true);
  });
});

describe(`the eventual leader detector, ${SEEDS} seeds`, () => {
  const core = stack(eventualLeaderDetector, eventuallyPerfectFailureDetector);
  function leaders(seed: number, options: object = {}, layers: typeof core = core) {
    const { network, told, correct } = run(layers, seed, PERIOD * 2, options);
    checkCore(layers, network.runs);
    const changes = told.filter(({ at, node }) => at > 800 && correct.includes(node)).length;
    const trusted = correct.map((id) => network.state(id).layers[0].leader);
    return { correct, trusted: [...new Set(trusted)], changes, told: told.length };
  }

  it('eventually elects the same correct leader on every node', () => {
    let elections = 0;
    for (let seed = 0; seed < SEEDS; seed++) {
      const { correct, trusted, changes, told } = leaders(seed);
      expect({ seed, trusted, changes }).toEqual({ seed, trusted: [correct[0]], changes: 0 });
      elections += told;
    }
    expect(elections).toBeGreaterThan(3 * SEEDS);
  });

  it('fails the check if it never retracts a suspicion', () => {
    const resentful = stack(
      mutate(eventualLeaderDetector, {
        event: (event) => (event.kind === 'indication' && event.indication.kind === 'restore' ? undefined : event),
      }),
      eventuallyPerfectFailureDetector,
    );
    const settles = (seed: number) => {
      const { correct, trusted } = leaders(seed, {}, resentful);
      return trusted.length === 1 && trusted[0] === correct[0];
    };
    expect(firstSeed((seed) => !settles(seed))).toBeLessThan(20);
  });

  it('keeps changing leaders over a detector whose period does not grow', () => {
    const fixed = { periodTicksMax: ticks(PERIOD) };
    expect(Array.from({ length: 20 }, (_, seed) => leaders(seed, fixed).changes).some((count) => count > 0)).toBe(true);
  });
});

describe('both failure detectors', () => {
  const [self, peer] = [nodeId('a'), nodeId('b')];

  it.each([perfectFailureDetector, eventuallyPerfectFailureDetector])(
    'ignore malformed and foreign messages: $name',
    (core) => {
      const options = { self, nodes: [self, peer], periodTicks: ticks(5) };
      const out = new EffectRecorder();
      for (const [from, message] of [
        [peer, null],
        [peer, {}],
        [peer, { kind: 'x' }],
        [nodeId('stranger'), { kind: 'heartbeat-reply' }],
      ] as const) {
        core.step(
          core.init(options, undefined) as never,
          { kind: 'message', now: 1 as Ticks, from, message: message as never },
          out as never,
        );
      }
      expect(out.take().map(({ kind }) => kind)).toEqual(Array(4).fill('ignore'));
    },
  );

  it.each([perfectFailureDetector, eventuallyPerfectFailureDetector])('reject a period of zero: $name', (core) => {
    expect(() => core.init({ self, nodes: [self], periodTicks: 0 as Ticks }, undefined)).toThrow(
      'Expected periodTicks to be a positive integer',
    );
  });
});
