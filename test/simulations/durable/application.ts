/** The simulated application. All its effects stay inside its stores, so a restored copy must add up by itself. */
import type { System } from '@troupe/actors';
import * as entity from '@troupe/entity';
import { encodeValue } from '@troupe/entity/extension';
import { stagedRows } from '@troupe/entity/internal';
import * as queue from '@troupe/queue';
import { clientHost } from '@troupe/service-kit';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import * as workflow from '@troupe/workflow';
import { start } from '../../../packages/applications/durable/src/start.ts';

/** The effects of one order. */
export const EFFECTS = ['tell', 'job', 'run'] as const;
type Effect = (typeof EFFECTS)[number];

/** The settings and the progress of one run of the simulation. */
export interface Run {
  /** The data moves through backups, from stopped directories, or by a take-over of the store of entities. */
  readonly move: 'backup' | 'stopped' | 'take-over';
  /** Whether the application begins with three stores, which the restore merges. */
  readonly isSeparate: boolean;
  readonly isOnRaft: Readonly<Record<Run['stage'], boolean>>;
  /** The jobs that were waiting in PostgreSQL's staging table. The simulator has no PostgreSQL, so `stage` adds them. */
  readonly staged: readonly number[];
  /** The starts that have begun the move. It is complete when one of them has finished. */
  moveAttempts: number;
  hasMoved: boolean;
  readonly hasWorker: boolean;
  /** Backs up separate stores under load too. Only an injected bug sets it. */
  isAlwaysLive?: boolean;
  stage: 'original' | 'restored';
  /** The backup files, once all are written. */
  backups: readonly string[];
  /** The orders that were acknowledged before the backup began, or after the restore. */
  readonly promised: number[];
  readonly reached: Set<string>;
  final?: { readonly orders: readonly number[]; readonly effects: Readonly<Record<Effect, readonly number[]>> };
}

/** What the process offers to clients. */
export interface Application {
  readonly system: System;
  /** The handles that can be backed up. */
  readonly services: readonly Pick<entity.Entities, 'name' | 'backup'>[];
}

const SEPARATE = ['queues', 'workflows', 'entities'];
const retry = { attempts: 1_000, backoff: { min: 200, max: 400 } };

export const Book = entity.defineEntity(import.meta, 'Book', {
  init: (): Record<Effect, number[]> => ({ tell: [], job: [], run: [] }),
  on: {
    note: (state, [effect, order]: [Effect, number]) => void state[effect].push(order),
    read: (state) => state,
  },
});

export const Jobs = queue.defineQueue<number>(import.meta, 'Jobs', { retry, lease: 2_000 });

export const Order = workflow.defineWorkflow(import.meta, 'Order', async (flow, order: number) => {
  await flow.sleep(100 * (order % 4));
  await flow.step('note', ({ ctx, key }) => ctx.entity(Book, '').ask.note(['run', order], { requestId: key }), {
    retry,
  });
});

export const Till = entity.defineEntity(import.meta, 'Till', {
  init: () => ({ orders: [] as number[] }),
  on: {
    order(state, order: number, ctx) {
      if (state.orders.includes(order)) return;
      state.orders.push(order);
      ctx.items.put(String(order), order);
      ctx.tell(Book, '').note(['tell', order]);
      queue.enqueue(ctx, Jobs, order, { delay: 200 * (order % 3) });
      workflow.beginWorkflow(ctx, Order, order, { id: String(order) });
    },
    /** Reads the collection, which a faulty merge would mix with another. */
    read: async (_state, _none: undefined, ctx) => (await ctx.items.range()).map(([key]) => Number(key)),
  },
});

function placed<Storage>({ isOnRaft }: Run, storage: Storage, stage: Run['stage'] = 'original') {
  return { ...(isOnRaft[stage] && { nodes: ['main'] }), storage };
}

/** Returns the starts of the three separate services. */
const separateStarts = (system: System, run: Run) => [
  () => queue.start(system, { queues: [Jobs], ...placed(run, { directory: 'queues' }) }),
  () => workflow.start(system, { workflows: [Order], ...placed(run, { directory: 'workflows' }) }),
  () => entity.start(system, { entities: [Book, Till], ...placed(run, { directory: 'entities' }) }),
];

export async function main({ observed: run, incarnation }: SimulatedProcess<Run>): Promise<Application> {
  const { stage } = run;
  // Random crashes must not stop the only worker permanently.
  const system = await createSystem({
    nodes: run.hasWorker ? [{ name: 'n1', restarts: 20 }] : 'inline',
    askTimeout: 2_000,
  });
  const services = [];
  if (stage === 'original' && run.move === 'take-over')
    return {
      system,
      services: [await entity.start(system, { entities: [Book, Till], ...placed(run, { directory: stage }) })],
    };
  if (stage === 'original' && run.isSeparate) {
    for (const startService of separateStarts(system, run)) services.push(await startService());
  } else {
    const storage = stage === 'original' ? { directory: stage } : await movedStorage(system, run, incarnation);
    const definitions = { entities: [Book, Till], queues: [Jobs], workflows: [Order] };
    const name = run.move === 'take-over' && { name: 'entities' };
    if (stage === 'restored' && !run.hasMoved) run.moveAttempts++;
    services.push(await start(system, { ...definitions, ...name, ...placed(run, storage, stage) }));
    run.hasMoved = stage === 'restored';
  }
  // The request id hides a repeated delivery, but not a job that was stored twice.
  (await queue.attach(system)).consume(Jobs, ({ id, payload }) =>
    system.entity(Book, '').ask.note(['job', payload], { requestId: `job-${id}` }),
  );
  return { system, services };
}

async function movedStorage(system: System, run: Run, incarnation: number) {
  if (run.move === 'take-over') return { directory: 'original', takeOver: true };
  if (run.move === 'backup' && run.backups.length === 0) run.backups = await backUpEachAlone(system, run, incarnation);
  const sources = run.isSeparate ? SEPARATE : ['original'];
  if (run.staged.length > 0 && run.moveAttempts === 0) await stage(system, run.staged);
  const restore = run.move === 'backup' ? run.backups : sources.map((directory) => ({ directory }));
  return { directory: 'restored', restore };
}

/** Adds the rows to the stopped store that a backup of PostgreSQL has for waiting jobs. */
async function stage(system: System, jobs: readonly number[]): Promise<void> {
  const { disk } = clientHost(system);
  const table = await disk.openTable({ path: disk.resolve('original'), owner: 'durable 1' });
  const rows = jobs.flatMap((job) => {
    const message = [1, '', 'addCommitted', { payload: encodeValue('payload', job), delay: 0 }, undefined];
    return stagedRows(Jobs.entity.name, [String(job), 'random'], encodeValue('payload', message));
  });
  await table.commit(rows).finally(() => table.close());
}

/** No message passes between services that never run together. */
async function backUpEachAlone(system: System, run: Run, incarnation: number): Promise<string[]> {
  const files: string[] = [];
  for (const startService of separateStarts(system, run)) {
    const service = await startService();
    const file = `${service.name}-alone-${incarnation}`;
    await service.backup(file);
    await service.close();
    files.push(file);
  }
  return files;
}
