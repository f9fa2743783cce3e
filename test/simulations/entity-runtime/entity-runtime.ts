/** The simulation `model:entity-runtime`. */
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { Activations } from './activations.ts';
import { AskCycles } from './ask-cycles.ts';
import { BadInput } from './bad-input.ts';
import { Deliveries } from './deliveries.ts';
import { Effects } from './effects.ts';
import { Inboxes } from './inboxes.ts';
import { Limits } from './limits.ts';
import { LowMemory } from './low-memory.ts';
import { Migrations } from './migrations.ts';
import { ReceiverMarks } from './receiver-marks.ts';
import { RequestIds } from './request-ids.ts';
import { Retries } from './retries.ts';
import { RuntimeModel, type WorkloadClass } from './runtime-model.ts';
import { Schedules } from './schedules.ts';
import { ServiceHooks } from './service-hooks.ts';
import { StateIsolation } from './state-isolation.ts';
import { Streams } from './streams.ts';
import { Transactions } from './transactions.ts';

/** The workloads with the most variations are listed more than once. */
const WORKLOADS: readonly WorkloadClass[] = [
  Transactions,
  Deliveries,
  RequestIds,
  Retries,
  Schedules,
  Effects,
  Activations,
  Streams,
  Inboxes,
  Migrations,
  AskCycles,
  Limits,
  LowMemory,
  BadInput,
  ReceiverMarks,
  ServiceHooks,
  StateIsolation,
  Deliveries,
  RequestIds,
  Retries,
];

const simulation: ModelSimulation = modelSimulation(
  'model:entity-runtime',
  (run) => new RuntimeModel(run, run.pick('workload', WORKLOADS)),
  WORKLOADS.map(({ name }) => name),
);

export default simulation;
