/** The versions of the simulated application. Every piece of work ends as one entry in the book. */
import { currentProcess } from '@troupe/actors/host';
import { defineEntity, eventLog } from '@troupe/entity';
import { defineQueue, enqueue } from '@troupe/queue';
import { useCpu } from '@troupe/sim/internal';
import { beginWorkflow, defineWorkflow, type StepContext } from '@troupe/workflow';
import type { Run, Variation } from './run.ts';

/** The run of each simulated process. */
export const runs = new WeakMap<object, Run>();
const currentRun = (): Run => runs.get(currentProcess()?.launcher as object) as Run;

/** One of this many handlers computes. */
const HANDLERS_PER_COMPUTATION = 8;

export const compute = (id: number): void => useCpu(id % HANDLERS_PER_COMPUTATION === 0 ? currentRun().cpuTicks : 0);

/** What an order sends with its change. */
export type Effect = 'tell' | 'job' | 'run';

function define(version: 1 | 2, change?: Variation['change']) {
  // Each version is a module of its own.
  const meta = { url: `${import.meta.url}?${version}${change ?? ''}` };
  const retry = { attempts: 1_000, backoff: { min: 100 * version, max: 400 } };

  function note(state: { ids: number[] }, id: number, ctx: { append(id: number): unknown }): void {
    compute(id);
    state.ids.push(id);
    ctx.append(id);
  }

  const Book = defineEntity(meta, 'Book', {
    init: () => ({ ids: [] as number[] }),
    eventLog: eventLog<number>({ keep: 10_000 * version }),
    on: { ...((version === 2 && { enter: note }) as { enter: typeof note }), note, read: (state) => state.ids },
  });

  const Jobs = defineQueue<number>(meta, 'Jobs', { retry, lease: 2_000 * version });

  async function step(id: number, { ctx, key }: StepContext): Promise<void> {
    const { steps, problems, isPlanned, variation } = currentRun();
    // A shard that moves still restarts its running steps, so only their variation checks this.
    if (isPlanned && variation.stepTicks !== undefined && steps.has(id))
      problems['repeated step'] ??= `the step of work ${id} has started twice`;
    steps.add(id);
    compute(id);
    if (variation.stepTicks !== undefined) await ctx.sleep(Math.floor(ctx.random() * variation.stepTicks));
    await ctx.entity(Book, '').ask.note(id, { requestId: key });
  }

  const defineTask = (name: string) =>
    defineWorkflow(meta, name, (flow, id: number) => flow.step('note', (context) => step(id, context), { retry }), {
      concurrency: { limit: 4 * version },
    });
  const Task = defineTask('Task');
  const LatestTask = change === 'definition' ? defineTask('NewTask') : Task;

  // Its generations end after a step and after an event in turn, while further events wait.
  const Listener = defineWorkflow(meta, 'Listener', async (flow, id: number | null): Promise<void> => {
    if (id !== null) await flow.step('note', (context) => step(id, context), { retry });
    await flow.continueAsNew(id === null ? await flow.waitFor<number>('work') : null);
  });

  const Order = defineEntity(meta, 'Order', {
    init: () => ({ count: 0 }),
    idle: 300 * version,
    ...(change === 'state' && { version: 2, migrate: (old: { count: number }) => old }),
    on: {
      count: (state) => state.count,
      place(state, effects: readonly (readonly [Effect, number])[], ctx) {
        state.count++;
        for (const [effect, id] of effects) {
          compute(id);
          if (effect === 'job') enqueue(ctx, Jobs, id);
          else if (effect === 'run') beginWorkflow(ctx, LatestTask, id, { id: `${id}` });
          else ctx.tell(Book, '')[change === 'handler' ? 'enter' : 'note'](id);
        }
      },
    },
  });

  const all = { entities: [Book, Order], queues: [Jobs], workflows: [...new Set([Task, LatestTask]), Listener] };
  return { Book, Order, Jobs, Listener, all };
}

export type Definitions = ReturnType<typeof define>;

const FIRST = define(1);
/** Every second version has other limits and a further handler. */
const SECOND = {
  none: define(2),
  handler: define(2, 'handler'),
  state: define(2, 'state'),
  definition: define(2, 'definition'),
};

export const definitionsOf = (version: 1 | 2, { change }: Variation): Definitions =>
  version === 1 ? FIRST : SECOND[change ?? 'none'];
