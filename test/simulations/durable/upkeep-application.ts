/** The application of `durable:upkeep`, in four deployments. The last has version 3 without the code that migrates. */
import type { System } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { defineEntity, type EntityContext } from '@troupe/entity';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { defineWorkflow } from '@troupe/workflow';
import type { DurableApp } from '../../../packages/applications/durable/src/handle.ts';
import { start } from '../../../packages/applications/durable/src/start.ts';

/** The settings and the progress of one run of the simulation. */
export interface Run {
  readonly isOnRaft: boolean;
  readonly hasWorker: boolean;
  /** The index in `DEPLOYMENTS` of the code that a process starts. */
  deployment: number;
  /** The last token that a migration has generated. */
  tokens: number;
  readonly problems: string[];
  readonly reached: Set<string>;
  isFinished: boolean;
}

/** What the process offers to clients. */
export interface Application {
  readonly system: System;
  readonly app: DurableApp;
  readonly definitions: (typeof DEPLOYMENTS)[number];
}

/** `versions` lists the versions that a value has had, and `token` is new in every call of `migrate`. */
export interface Value {
  readonly versions: readonly number[];
  readonly token: number;
}

/** An item per key: the empty one, and some that need escaping in a record. */
export const ITEM_KEYS: readonly string[] = ['', '"a', 'b', 'b\0', 'c\ud800', 'd'];

const runs = new WeakMap<object, Run>();
const currentRun = (): Run => runs.get(currentProcess()?.launcher as object) as Run;

function define(name: 'Note' | 'Folder', version: number, migrates: boolean) {
  const convert = <V extends Value>(value: V, from: number): V => ({
    ...value,
    versions: [...value.versions, ...[2, 3].filter((each) => each > from && each <= version)],
    token: value.token || ++currentRun().tokens,
  });
  return defineEntity({ url: `${import.meta.url}?${version}${migrates}` }, name, {
    version,
    idle: 300,
    init: () => ({ versions: [version] as readonly number[], token: 0, fills: 0 }),
    ...(migrates && { migrate: convert }),
    ...(migrates && name === 'Folder' && { migrateItem: convert }),
    on: {
      fill(state, secret: string, ctx: EntityContext) {
        state.fills++;
        if (name === 'Folder') for (const key of ITEM_KEYS) ctx.items.put(key, { versions: [version], token: 0 });
        // A wake-up then also starts a migration.
        ctx.remind('tick', 1_500);
        return secret;
      },
      tick() {},
      read: async (state, _none: undefined, ctx: EntityContext) => ({ state, items: await ctx.items.range<Value>() }),
      erase: (_state, _none: undefined, ctx: EntityContext) => ctx.erase(),
    },
  });
}

const deployment = (version: number, migrates: boolean) =>
  ({ version, Note: define('Note', version, migrates), Folder: define('Folder', version, migrates) }) as const;

export const DEPLOYMENTS = [
  deployment(1, false),
  deployment(2, true),
  deployment(3, true),
  deployment(3, false),
] as const;

export const Signup = defineWorkflow(import.meta, 'Signup', async (flow, secret: string) => {
  return await flow.step('echo', () => secret);
});

export async function main({ observed: run }: SimulatedProcess<Run>): Promise<Application> {
  runs.set(currentProcess()?.launcher as object, run);
  const definitions = DEPLOYMENTS[run.deployment] ?? DEPLOYMENTS[0];
  // Random crashes must not stop the only worker permanently.
  const nodes = run.hasWorker ? [{ name: 'n1', restarts: 20 }] : 'inline';
  const system = await createSystem({ nodes, askTimeout: 2_000 });
  const app = await start(system, {
    entities: [definitions.Note, definitions.Folder],
    workflows: [Signup],
    storage: { directory: 'data' },
    ...(run.isOnRaft && { nodes: ['main'] }),
  });
  return { system, app, definitions };
}
