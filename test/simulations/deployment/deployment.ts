import { OPERATOR_CONDITIONS } from './operator.ts';
import { LONG_STEP, TOPOLOGIES, type Variation } from './run.ts';
import { deploymentOf } from './scenario.ts';

const DRAWN = ['change: handler', `stepTicks: ${LONG_STEP}`, 'losesStore: true', 'splitsLists: true'];
const CONDITIONS = [...TOPOLOGIES, ...OPERATOR_CONDITIONS, 'a process is only a client', ...DRAWN];

const VARIATIONS: Readonly<Record<string, Variation>> = {
  'new-handler': { isPlanned: true, change: 'handler' },
  'new-state': { isPlanned: true, change: 'state' },
  'new-definition': { isPlanned: true, change: 'definition' },
  'long-steps': { isPlanned: true, stepTicks: LONG_STEP },
  'new-marker': { change: 'marker' },
  'split-lists': { splitsLists: true },
  'lost-store': { isPlanned: false, losesStore: true },
};

export default deploymentOf('deployment', {}, CONDITIONS);

/** The named variations, such as `deployment:lost-store`. */
export const focused = Object.entries(VARIATIONS).map(([name, each]) => deploymentOf(`deployment:${name}`, each));

const onPostgres = (variation: Variation) => async (name: string) =>
  (await import('./postgres.ts')).onPostgres(name, { ...variation, isOnPostgres: true });

/** The variations that need the packages `pg` and `@electric-sql/pglite`, and take seconds to load. */
export const onDemand = {
  'deployment:postgres': onPostgres({ isPlanned: false }),
  'deployment:postgres-order': onPostgres({ isPlanned: true, ordersTransactions: true }),
};
