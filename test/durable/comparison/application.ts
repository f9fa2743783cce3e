/** The definitions that execute a generated program, and the start-up code of its processes. */
import { currentProcess } from '@troupe/actors/host';
import { createSystem, type System } from 'troupe';
import { type DurableApp, start } from 'troupe/durable';
import { defineEntity } from 'troupe/entity';
import { postgres } from 'troupe/postgres';
import { defineQueue, enqueue } from 'troupe/queue';
import type { SimulatedProcess } from 'troupe/sim';
import { beginWorkflow, defineWorkflow, type Flow, sendEvent } from 'troupe/workflow';
import type { Message, RunInput, Task } from './program.ts';

/** The ids of tasks in the order of their arrival, by line. */
export type Lines = Record<string, number[]>;

export const PARTS = ['entities', 'jobs', 'orders', 'syncs'] as const;

export interface Settings {
  readonly store: 'memory' | 'directory' | 'postgres';
  readonly role: 'host' | 'client';
  readonly parts: readonly (typeof PARTS)[number][];
  readonly threads: number;
  /** The outside world, which outlives the process. */
  readonly effects: Lines;
}

export interface Application {
  readonly system: System;
  readonly app: DurableApp;
  readonly process: SimulatedProcess;
}

export const DATABASE = { host: 'db', user: 'app', database: 'app' };
const retry = { backoff: { min: 200, max: 1_000 } };

/** By the launcher of each simulated process. */
const outsides = new WeakMap<object, Lines>();
const launcher = (): object => currentProcess()?.launcher as object;

/** Work that was aborted has not finished in time, and may be repeated. */
function finish({ line, id }: Task, signal: AbortSignal): void {
  signal.throwIfAborted();
  ((outsides.get(launcher()) as Lines)[line] ??= []).push(id);
}

export const Ledger = defineEntity(import.meta, 'Ledger', {
  init: () => ({ lines: {} as Lines }),
  on: {
    note: ({ lines }, { line, id }: Task) => void (lines[line] ??= []).push(id),
    // An ask may overtake a tell, so tells have lines of their own.
    async noteSlowly({ lines }, { line, id }: Task, ctx) {
      await ctx.sleep(200);
      (lines[`${line} (tells)`] ??= []).push(id);
    },
    read: ({ lines }) => lines,
  },
});

export const Jobs = defineQueue<Task>(import.meta, 'Jobs', { retry, lease: 5_000 });

/** Returns the results of its steps and the events that it has received. */
async function follow(flow: Flow, { stages }: RunInput): Promise<number[]> {
  const output: number[] = [];
  const step = (name: string, task: Task): Promise<number> =>
    flow.step(
      name,
      async ({ ctx, key, uniqueKey, signal }) => {
        const { call, ledger, ticks } = task;
        if (call === 'tell') ctx.tell(Ledger, ledger).noteSlowly(task);
        else if (call !== 'none')
          await ctx.entity(Ledger, ledger).ask.note(task, { requestId: call === 'ask' ? uniqueKey : key });
        await ctx.sleep(ticks);
        finish(task, signal);
        return task.id;
      },
      { retry },
    );
  for (const [index, stage] of stages.entries()) {
    if (stage === 'sleep') await flow.sleep(700);
    else output.push(await (stage === 'event' ? flow.waitFor<number>('event') : step(`step ${index}`, stage)));
  }
  return output;
}

export const Order = defineWorkflow(import.meta, 'Order', follow);
export const Sync = defineWorkflow(import.meta, 'Sync', follow, {
  concurrency: { key: ({ customer }) => customer, limitPerKey: 1 },
});
export const WORKFLOWS = { Order, Sync };

export const Customer = defineEntity(import.meta, 'Customer', {
  init: () => ({ operations: [] as number[] }),
  on: {
    async act(state, { id, ticks, messages }: { id: number; ticks: number; messages: readonly Message[] }, ctx) {
      if (ticks > 0) await ctx.sleep(ticks);
      state.operations.push(id);
      for (const each of messages) {
        if (each.kind === 'begin') beginWorkflow(ctx, WORKFLOWS[each.workflow], each.input, { id: each.run });
        else if (each.kind === 'event') sendEvent(ctx, Order, each.run, 'event', each.id);
        else if (each.kind === 'job') enqueue(ctx, Jobs, each.task, { orderingKey: each.task.line });
        else ctx.tell(Ledger, each.task.ledger).noteSlowly(each.task);
      }
    },
    read: (state) => state.operations,
  },
});

export async function startApplication(process: SimulatedProcess, settings: Settings): Promise<Application> {
  const { store, role, parts, threads, effects } = settings;
  outsides.set(launcher(), effects);
  // Without the simulator's model of a broker, the process uses the one that ships.
  Reflect.deleteProperty(currentProcess()?.host as object, 'broker');
  const name = `${process.name}-${process.incarnation}`;
  const system = await createSystem({
    nodes: threads === 0 ? 'inline' : threads,
    drainTimeout: 5_000,
    ...(store === 'postgres' && { cluster: postgres({ ...DATABASE, name: 'shop', process: name, role }) }),
  });
  const app = await start(system, {
    entities: parts.includes('entities') ? [Customer, Ledger] : [],
    queues: parts.includes('jobs') ? [Jobs] : [],
    workflows: [...(parts.includes('orders') ? [Order] : []), ...(parts.includes('syncs') ? [Sync] : [])],
    storage: ({ memory: 'memory', directory: { directory: 'data' }, postgres: { postgres: DATABASE } } as const)[store],
  });
  if (role === 'host' && parts.includes('jobs'))
    app.queues.consume(
      Jobs,
      async (message) => {
        const { payload: task, uniqueId, signal } = message;
        if (task.call === 'ask') await message.entity(Ledger, task.ledger).ask.note(task, { requestId: uniqueId });
        await process.sleep(task.ticks);
        finish(task, signal);
      },
      { concurrency: 4, grace: 3_500 },
    );
  return { system, app, process };
}
