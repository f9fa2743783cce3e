/** The promises of workflows, checked at the end of a run. */
import { isDeepStrictEqual } from 'node:util';
import type { ProcessProperties } from '@troupe/sim';
import type { RunInfo } from '@troupe/workflow';
import { type Receipt, SLEEP } from './definitions.ts';
import type { Observer } from './observer.ts';

/** The steps with a compensation, in the order of their calls. */
const UNDOABLE = ['label', 'reserve', 'left', 'right', 'ship'];
/** A step begins only when those of the earlier stages have been recorded. */
const STAGES: Readonly<Record<string, number>> = { reserve: 1, audit: 2, left: 3, right: 3, pick: 4, ship: 5 };

const tallyOf = (runs: readonly RunInfo[]): number[] =>
  (runs.find(({ workflow }) => workflow === 'Tally')?.output ?? []) as number[];

/** Turns a check of one order or parcel into a property. */
function ofEachRun(holds: (run: RunInfo, names: string[], observed: Observer) => boolean) {
  return ({ observed }: { readonly observed: Observer }): true | string => {
    const wrong = observed.runs.find(
      (run) => ['Order', 'Parcel'].includes(run.workflow) && !holds(run, observed.namesOf(run.id), observed),
    );
    if (wrong === undefined) return true;
    return `${wrong.id} is ${wrong.status} (${wrong.error?.message}) after: ${observed.namesOf(wrong.id).join(', ')}`;
  };
}

export const PROPERTIES: ProcessProperties<Observer> = {
  'an acknowledged run exists': ({ observed: { orders, runs } }) => {
    const lost = [...orders].find(([id, { isBegun }]) => isBegun && !runs.some((run) => run.id === id));
    return lost === undefined || `${lost[0]} is missing`;
  },
  'every run ends by itself': ({ observed: { runs } }) => {
    const stuck = runs.find(({ endedAt }) => endedAt === undefined);
    return stuck === undefined || `${stuck.id} is ${stuck.status} (${stuck.error?.message})`;
  },
  'races and continue-as-new receive each acknowledged event once': ({ observed: { runs, sent } }) => {
    const received = tallyOf(runs);
    return isDeepStrictEqual(received.toSorted(), sent.toSorted()) || `sent ${sent}, received ${received}`;
  },
  'an event that was sent with begin reaches a run': ({ observed: { unmailed } }) =>
    unmailed.size === 0 || `no run has read the notes ${[...unmailed]}`,
  'progress is never taken back': ({ observed: { runs, progress } }) => {
    const wrong = progress.find((seen) => !isDeepStrictEqual(seen, tallyOf(runs).slice(0, seen.length)));
    return wrong === undefined || `read ${wrong}, but the output is ${tallyOf(runs)}`;
  },
  'limits, overlap rules, checkpoints and the index hold': ({ observed }) => observed.problems[0] ?? true,
  'jobs and batches complete, also as detached children': ({ observed: { runs, jobs } }) => {
    const lost = [...jobs].find((id) => runs.find((run) => run.id === id)?.output !== true);
    return lost === undefined || `${lost} has not completed with the right output`;
  },
  'a run fails only if a step does': ofEachRun(({ id, status }, _names, { orders }) => {
    const isDoomed = ['broken', 'rejected'].includes(orders.get(id)?.plan.trouble ?? '');
    return status !== (isDoomed ? 'completed' : 'failed');
  }),
  'a recorded step is not repeated': ofEachRun((_run, names, { deployment }) => {
    const stages = names.flatMap((name) => STAGES[name] ?? []);
    // A paused process can begin an attempt after another one has taken over.
    return deployment.isCluster === true || stages.every((stage, at) => stage >= (stages[at - 1] ?? 0));
  }),
  'attempts share their idempotency key': ofEachRun(({ workflow, id }, _names, { effects }) =>
    (effects.get(id) ?? []).every(
      ({ name, key }) => key === `workflow:${workflow}/${encodeURIComponent(id)}/${name.replace('undo ', '')}`,
    ),
  ),
  'a replay sees the same races, events, time and randomness': ofEachRun(({ id, output }, _names, { effects }) => {
    const seen = (effects.get(id) ?? []).flatMap(({ value }) => (value === undefined ? [] : [value as Receipt]));
    const last = (typeof output === 'object' ? output : seen.at(-1)) as Receipt;
    return seen.every((each) => isDeepStrictEqual({ ...last, ...each }, last));
  }),
  'a completed run has done every step and undone none': ofEachRun(({ workflow, status }, names) => {
    const steps = workflow === 'Order' ? ['reserve', 'left', 'right', 'pick', 'ship'] : ['label'];
    const isDone = steps.every((step) => names.includes(step)) && !names.some((name) => name.startsWith('undo'));
    return status !== 'completed' || isDone;
  }),
  'every effect of another run is compensated, latest first': ofEachRun(({ status }, names) => {
    const undone = [...new Set(names)].flatMap((name) => (name.startsWith('undo ') ? [name.slice(5)] : []));
    const expected = UNDOABLE.filter((name) => names.includes(name) || undone.includes(name)).reverse();
    return (status !== 'failed' && status !== 'cancelled') || isDeepStrictEqual(undone, expected);
  }),
  'an early event is received, and a sleep lasts': ofEachRun(({ id, output }, _names, { orders }) => {
    if (typeof output !== 'object') return true;
    const { approval, slept } = output as Receipt;
    return slept >= SLEEP && (approval === 'yes' || orders.get(id)?.isApprovedEarly === false);
  }),
  'a cancelled run does not complete': ofEachRun(
    ({ id, status }, _names, { orders }) => status !== 'completed' || !orders.get(id)?.isCancelled,
  ),
  'an entity starts a run only with its own change': ({ observed: { cart, runs } }) => {
    const ids = runs.flatMap(({ workflow, id }) => (workflow === 'Order' ? [id] : []));
    return cart === undefined || isDeepStrictEqual(cart.toSorted(), ids) || `the cart has ${cart}, the runs are ${ids}`;
  },
};
