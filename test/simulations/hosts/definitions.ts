/** The application of the models of hosts, in two releases. Its code reports to the model where and when it runs. */
import { defineActor } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { defineEntity } from '@troupe/entity';
import { defineQueue, enqueue } from '@troupe/queue';
import { defineWorkflow } from '@troupe/workflow';
import { REQUESTED } from '../model/durable/part.ts';
import type { Model } from '../model/run.ts';
import { currentRun } from '../model/simulation.ts';

export const TYPES = ['Red', 'Green', 'Blue'] as const;
export type Type = (typeof TYPES)[number];
export type Release = 1 | 2;

const HOOK_TICKS = 15;

/** What the application's code has reported. Entities are named `type/key`, and nodes `process/node`. */
export class Reports {
  /** The node of each entity, from its `activated` hook to the end of its `passivated` hook. */
  readonly active = new Map<string, string>();
  /** The entities that were activated while they were active. */
  readonly overlaps: string[] = [];
  readonly reasons = new Set<string>();
  /** The times at which the handler, reminder or step with each id has started. */
  readonly starts = new Map<number, number[]>();
  readonly openStreams = new Set<number>();
  /** The entities whose `activated` hook throws, with the times at which it has. */
  readonly broken = new Map<string, number[]>();
}

const reports = (): Reports => (currentRun().model as Model & { readonly reports: Reports }).reports;
const processName = (): string => (currentProcess() as unknown as { readonly name: string }).name;

function onStart(id: number): number {
  const times = [...(reports().starts.get(id) ?? []), currentRun().world.now];
  reports().starts.set(id, times);
  return times.length;
}

function defineLedger(type: string, release: Release, options: { version?: number; durable?: boolean } = {}) {
  const note = (state: { ids: number[] }, id: number): void => {
    onStart(id);
    state.ids.push(id);
  };
  return defineEntity({ url: `${import.meta.url}?${release}` }, type, {
    ...options,
    init: () => ({ ids: [] as number[] }),
    migrate: (state: { ids: number[] }) => state,
    idle: 3_600_000,
    views: { last: (state) => state.ids.at(-1) },
    hooks: {
      activated(_state, { key, node }) {
        const [{ active, overlaps, broken }, id] = [reports(), `${type}/${key}`];
        if (broken.get(id)?.push(currentRun().world.now)) throw new Error(REQUESTED);
        if (active.has(id)) overlaps.push(id);
        active.set(id, `${processName()}/${node}`);
      },
      async passivated(_state, reason, ctx) {
        const [{ active, reasons }, id, node] = [reports(), `${type}/${ctx.key}`, `${processName()}/${ctx.node}`];
        reasons.add(reason);
        await ctx.sleep(HOOK_TICKS);
        if (active.get(id) === node) active.delete(id);
      },
    },
    on: {
      ...((release === 2 && { noteNew: note }) as { noteNew: typeof note }),
      note,
      add(state, { id, ticks = 0 }: { id: number; ticks?: number }, ctx): number[] | Promise<number[]> {
        note(state, id);
        return ticks === 0 ? state.ids : ctx.sleep(ticks).then(() => state.ids);
      },
      /** Fails if a move aborts it. */
      async wait(_state, { id, ticks }: { id: number; ticks: number }, ctx): Promise<void> {
        onStart(id);
        await ctx.sleep(ticks);
        ctx.signal.throwIfAborted();
      },
      read: (state) => state.ids,
      where: (_state, _none: undefined, ctx) => ({ process: processName(), node: ctx.node }),
      remind(_state, { id, at, kind = 'note' }: { id: number; at: number; kind?: string }, ctx): void {
        ctx.remind(kind, Math.max(0, at - currentRun().world.now), { name: `${id}`, payload: id });
      },
      erase: (_state, _none: undefined, ctx) => ctx.erase(),
      exit(_state, id: number): void {
        onStart(id);
        process.exit(1);
      },
      throwUnsendable(): void {
        throw { message: REQUESTED, retry() {} };
      },
      item: (_state, _none: undefined, ctx) => ctx.items.put('key', 0),
      mail: (_state, id: number, ctx): void => void enqueue(ctx, Mail, id),
      async *watch(_state, id: number, ctx): AsyncGenerator<number | undefined> {
        const { openStreams } = reports();
        openStreams.add(id);
        try {
          for await (const { ids } of ctx.changes()) yield ids.at(-1);
        } finally {
          openStreams.delete(id);
        }
      },
      async *list(state, fails: boolean): AsyncGenerator<number> {
        yield* state.ids;
        if (fails) throw new Error(REQUESTED);
      },
    },
  });
}

const define = (release: Release) => ({
  Red: defineLedger('Red', release),
  Green: defineLedger('Green', release),
  Blue: defineLedger('Blue', release),
  Versioned: defineLedger('Versioned', release, { version: release }),
  Volatile: defineLedger('Volatile', release, { durable: false }),
});

/** Release 2 adds the handler `noteNew`, and a version of `Versioned` that release 1 cannot read. */
export const RELEASES = { 1: define(1), 2: define(2) };
export type AnyType = keyof (typeof RELEASES)[1];

/** A process lists these for the types that it does not run, so that it may introduce the others. */
export const NAMES = TYPES.map((type) =>
  defineEntity({ url: `${import.meta.url}?name` }, type, { init: () => ({}), on: {} }),
);

/** Only the first attempt of its step takes time. */
export const Job = defineWorkflow(import.meta, 'Job', async (flow, { id, ticks }: { id: number; ticks: number }) => {
  await flow.step('work', ({ ctx }) => (onStart(id) === 1 ? ctx.sleep(ticks) : undefined));
});

export const Approval = defineWorkflow(import.meta, 'Approval', (flow, _none: null) => flow.waitFor('approved'));

export const Mail = defineQueue<number>(import.meta, 'Mail');

export const Exiter = defineActor(import.meta, 'Exiter', {
  init: () => ({}),
  on: { exit: (): void => process.exit(1) },
});
