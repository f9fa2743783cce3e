/** The properties of `stack` and `standalone`: the promises of the manual, checked against what the clients saw. */
import { isTroupeError } from '@troupe/protocol';
import type { ProcessExit, ProcessProperties } from '@troupe/sim';
import { HEALTH_PROPERTIES } from '../health-reports.ts';
import { COMPARED } from './clients.ts';
import type { Run } from './run.ts';
import type { Workload } from './workload.ts';

const CONDITIONS = ['an actor uses a service', 'an error promises no effect', 'a service reports an unknown outcome'];
const START_FAILURES = ['TROUPE_NODE_DOWN', 'TROUPE_ASK_LOST', 'TROUPE_STORAGE_FULL', 'TROUPE_STORAGE_FAILED'];

const BACKUP_PROMISE: ProcessProperties<Run> = {
  'a backup shows one moment': ({ observed }) => observed.tornBackup ?? true,
};

/** @param more further `sometimes` conditions, which the scenario adds to `reached` */
export function propertiesOf(
  workloads: readonly Workload[],
  more: readonly string[],
): Record<'always' | 'finally' | 'sometimes', ProcessProperties<Run>> {
  const conditions = workloads.flatMap(({ name, sometimes }) => sometimes.map((each) => `${name}: ${each}`));
  return {
    always: {
      'no process fails by itself': ({ exits, observed }) => {
        const exit = exits.find((each) => !isExpected(each, observed));
        return exit === undefined || `'${exit.process}' ${exit.reason}: ${String(exit.error)}`;
      },
      'a valid call fails only with a typed error': ({ observed }) => observed.unexpectedError ?? true,
      'a member with the wrong disk or machine is rejected': ({ observed }) => observed.admitted ?? true,
      'a group that is reported as healthy survives the loss of one member': ({ observed: { stalled, memberLoss } }) =>
        stalled === undefined || memberLoss === undefined || `${memberLoss.description}: ${stalled}`,
      'the replicas of a group have the same state': ({ observed }) => observed.differingReplicas ?? true,
      'no call fails during planned events': ({ observed }) => observed.failedAsPlanned ?? true,
      ...HEALTH_PROPERTIES,
      'every service makes progress after the faults end': ({ observed }) => observed.stalled ?? true,
    },
    finally: Object.assign({ ...BACKUP_PROMISE }, ...workloads.map(promisesOf)),
    sometimes: {
      // These are asked after every event, so they skip the lookup until the end.
      ...Object.fromEntries(
        [...CONDITIONS, COMPARED, ...more, ...conditions].map((name) => [
          name,
          ({ observed }) => observed.isFinished && observed.reached.has(name),
        ]),
      ),
      'a process stops gracefully': ({ exits }) => exits.at(-1)?.reason === 'stopped',
      'a process loses power': ({ exits }) => exits.at(-1)?.reason === 'power-loss',
    },
  };
}

/** A start may fail if the broker or other processes are unreachable, a thread crashes or the disk fails. It is then repeated. */
function isExpected({ process, reason, error }: ProcessExit, run: Run): boolean {
  const { startErrors, rejections, replaced, changesMembers } = run;
  if (reason !== 'failed') return reason !== 'completed';
  if (!isTroupeError(error) || !startErrors.has(error)) return false;
  if (rejections.has(error)) return true;
  if (process === replaced && error.kind === 'outcome-unknown') return true;
  // A start also finishes an interrupted replacement. The same failures then have an unknown outcome.
  const { kind, code } =
    changesMembers && error.kind === 'outcome-unknown' && isTroupeError(error.cause) ? error.cause : error;
  return ['unavailable', 'timeout'].includes(kind) || START_FAILURES.includes(code);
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
