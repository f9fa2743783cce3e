/**
 * Simulates the services as they ship: three processes in a cluster, each with its own threads and disk, and a fourth
 * for PBFT. Each seed runs one or two services. The properties are the promises of the manual, checked against what the
 * clients saw.
 */
import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, type ProcessExit, type ProcessProperties, type ProcessSimulation } from '@troupe/sim';
import { type Application, main } from './application.ts';
import { runClients } from './clients.ts';
import { loseDisk, REPLACED } from './disk-loss.ts';
import { Run } from './run.ts';
import type { Workload } from './workload.ts';
import { WORKLOADS } from './workloads/index.ts';

const CONDITIONS = [
  'an actor uses a service',
  'an error promises no effect',
  'a service reports an unknown outcome',
  REPLACED,
];

/** Returns the simulation for a choice of services. */
export function stackOf(workloads: readonly Workload[]): ProcessSimulation<Record<string, Application>, Run> {
  const conditions = workloads.flatMap(({ name, sometimes }) => sometimes.map((each) => `${name}: ${each}`));
  return defineProcessSimulation<Record<string, Application>, Run>({
    name: 'stack',
    observed: (choose) => new Run(workloads, choose),
    processes: { a: main, b: main, c: main, d: main },
    faults: { processes: { gapMax: 1_200, lengthMax: 6_000 } },
    safetyTicks: 6_000,
    livenessTicks: 180_000,
    async run(world) {
      const chosen = world.observed.workloads;
      if (!chosen.some(({ processes }) => processes.includes('d'))) world.kill('d');
      await Promise.all([loseDisk(world), ...chosen.map((workload) => runClients(world, workload))]);
    },
    always: {
      'no process fails by itself': ({ exits, observed }) => {
        const exit = exits.find((each) => !isExpected(each, observed));
        return exit === undefined || `'${exit.process}' ${exit.reason}: ${String(exit.error)}`;
      },
      'a valid call fails only with a typed error': ({ observed }) => observed.unexpectedError ?? true,
      'every service makes progress after the faults end': ({ observed }) => observed.stalled ?? true,
    },
    finally: Object.assign({}, ...workloads.map(promisesOf)),
    sometimes: {
      ...Object.fromEntries(
        [...CONDITIONS, ...conditions].map((name) => [name, ({ observed }) => observed.reached.has(name)]),
      ),
      'a process stops gracefully': ({ exits }) => exits.at(-1)?.reason === 'stopped',
      'a process loses power': ({ exits }) => exits.at(-1)?.reason === 'power-loss',
    } satisfies ProcessProperties<Run>,
  });
}

/** A start may fail if the broker or other processes are unreachable, or if a thread crashes. It is then repeated. */
function isExpected({ process, reason, error }: ProcessExit, { startErrors, replaced }: Run): boolean {
  if (reason !== 'failed') return reason !== 'completed';
  if (!isTroupeError(error) || !startErrors.has(error)) return false;
  if (process === replaced && error.kind === 'outcome-unknown') return true;
  return (
    ['unavailable', 'timeout'].includes(error.kind) || ['TROUPE_NODE_DOWN', 'TROUPE_ASK_LOST'].includes(error.code)
  );
}

function promisesOf(workload: Workload): ProcessProperties<Run> {
  const properties = Object.entries(workload.promises).map(([name, holds]) => [
    `${workload.name}: ${name}`,
    ({ observed }: { readonly observed: Run }) => {
      const history = observed.historyOf(workload);
      return history === undefined || holds(history);
    },
  ]);
  return Object.fromEntries(properties);
}

export default stackOf(WORKLOADS);
