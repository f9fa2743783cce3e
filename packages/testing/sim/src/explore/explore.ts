import { type CoreShape, nodeId, preview } from '@troupe/protocol';
import { checkExploration } from '../definition.ts';
import { simError } from '../errors.ts';
import { coreCode, guardCores } from '../guards/core-code.ts';
import type { Exploration, Simulation } from '../simulation.ts';
import { CoreSpace } from './core-space.ts';
import type { ExplorationReport, ExploreOptions } from './report.ts';
import { search } from './search.ts';

/**
 * Model-checks a simulation's `exploration` configuration on the current thread. The breadth-first search covers every
 * order of deliveries, timeouts and writes, and every placement of the allowed faults.
 *
 * @throws TROUPE_SIM_DEFINITION if `exploration` is missing or invalid, or the configuration has Byzantine nodes.
 * @throws TROUPE_SIM_MODEL if a property throws.
 * @throws TROUPE_SIM_NONDETERMINISTIC if repeating a step gives a different result.
 * @example
 * ```ts
 * const { verdict, violation } = explore({ ...simulation, exploration: { nodes: 3, crashes: 1 } });
 * console.log(verdict, violation?.trace.steps.map(({ action }) => action));
 * ```
 */
export function explore<S extends CoreShape, O>(
  simulation: Simulation<S, O>,
  options: ExploreOptions = {},
): ExplorationReport {
  const { exploration, name, byzantine } = simulation;
  if (exploration === undefined) {
    throw simError(
      'TROUPE_SIM_DEFINITION',
      `Cannot explore ${name}: the simulation has no exploration field. Add one, such as exploration: { nodes: 2 }.`,
    );
  }
  checkExploration(exploration, simulation);
  const liars = byzantine?.nodes(exploration.nodes) ?? 0;
  if (liars > 0) {
    throw simError(
      'TROUPE_SIM_DEFINITION',
      `Cannot explore ${name}: ${liars} of its ${exploration.nodes} nodes may be Byzantine, which only seeded runs support. Use fewer nodes, or remove the byzantine field.`,
    );
  }
  const { maxDepth } = exploration;
  const bounds = maxDepth === undefined ? options : { maxDepth, ...options };
  const lower = guardCores();
  const unwatch = coreCode.watch();
  try {
    const report = search(name, (isExact) => new CoreSpace(simulation, exploration, options, isExact), bounds);
    return { ...report, explored: summaryOf(exploration) };
  } finally {
    unwatch();
    lower();
  }
}

function summaryOf<S extends CoreShape, O>(exploration: Exploration<S, O>): NonNullable<ExplorationReport['explored']> {
  const { nodes, timeouts = null, clock, fifo = false } = exploration;
  const { drops = 0, duplicates = 0, crashes = 0, persistFailures = 0 } = exploration;
  const requests = exploration.requests?.(Array.from({ length: nodes }, (_, index) => nodeId(`n${index + 1}`))) ?? [];
  return {
    nodes,
    requests: requests.map(({ node, request }) => `${preview(request)} at ${node}`),
    timeouts,
    clockTicks: clock === undefined ? 0 : clock.step * clock.steps,
    faults: { drops, duplicates, crashes, persistFailures },
    fifo,
  };
}
