/** The code that decides what is saved, delivered or acknowledged, and the simulations that run it. */
import { isTestMaterial, splitSourcePath } from '../workspace.ts';

const models = (...services: string[]): string[] => services.map((name) => `model:${name}`);
const both = (...services: string[]): string[] => services.flatMap((name) => [`standalone:${name}`, `stack:${name}`]);

/** By package, with the simulation that is most likely to catch a mistake first. */
const SIMULATIONS: Readonly<Record<string, readonly string[]>> = {
  entity: [
    ...models('entity-runtime', 'hosts', 'workers', 'runtime', 'stores', 'entity', 'queue', 'workflow'),
    ...models('queue-clients', 'workflow-crashes', 'workflow-moves'),
    ...models('postgres', 'postgres-stores', 'postgres-intake', 'postgres-tables'),
    'deployment',
    'deployment:postgres',
    'entity',
    'queue',
    'workflow',
    'durable',
    'durable:upkeep',
    ...both('entity'),
  ],
  queue: [
    ...models('queue-lanes', 'queue-clients', 'queue', 'postgres', 'postgres-intake'),
    'queue',
    'deployment',
    'deployment:postgres',
    'durable',
    ...both('queue'),
  ],
  workflow: [
    ...models('workflow-timeline', 'workflow-crashes', 'workflow-moves', 'workflow', 'postgres'),
    'workflow:programs',
    'deployment',
    'workflow',
    'durable',
    'durable:upkeep',
    ...both('workflow'),
  ],
  dht: [
    'dht:members',
    'dht:client',
    'dht:control',
    'dht:components',
    ...models('dht', 'dht-handles', 'dht-members', 'dht-threads', 'dht-files', 'dht-processes', 'dht-disks'),
    'dht',
    ...both('dht'),
  ],
  replication: [
    ...models('replica-client', 'replica-member', 'handles', 'defined-service', 'key-value'),
    'raft',
    ...both('raft', 'paxos', 'pbft', 'lock'),
  ],
  'service-kit': [
    ...models(
      'groups',
      'volumes',
      'handles',
      'defined-service',
      'replica-client',
      'stores',
      'dht-files',
      'workflow-timeline',
    ),
    ...models('own-service', 'key-value', 'dht', 'workflow'),
    ...both('raft', 'own-service', 'paxos', 'pbft', 'dht', 'saga'),
    'entity',
    'durable',
  ],
};

/** Simulations, superseded behaviour, reports and the validation of options. */
const OTHER_CODE = /\/(sim|testing|legacy|admin|monitoring)\/|(errors|options|monitor|metrics|tracing|inspect)\.ts$/;

export const simulationsOf = (file: string): readonly string[] => SIMULATIONS[splitSourcePath(file)?.id ?? ''] ?? [];

export const isTarget = (file: string): boolean =>
  simulationsOf(file).length > 0 && !isTestMaterial(file) && !OTHER_CODE.test(file);
