/** The versions of the simulated application. Every piece of work ends as one entry in the book. */
import { currentProcess } from '@troupe/actors/host';
import { defineEntity, eventLog } from '@troupe/entity';
import { defineQueue, enqueue } from '@troupe/queue';
import { useCpu } from '@troupe/sim/internal';
import { beginWorkflow, defineWorkflow, type Flow, type StepContext } from '@troupe/workflow';
import type { Incarnation, Variation } from './run.ts';

/** By the launcher of each simulated process. */
export const incarnations = new WeakMap<object, Incarnation>();
const current = (): Incarnation => incarnations.get(currentProcess()?.launcher as object) as Incarnation;

/** One of this many handlers computes. */
const HANDLERS_PER_COMPUTATION = 8;

export const compute = (id: number): void => useCpu(id % HANDLERS_PER_COMPUTATION === 0 ? current().run.cpuTicks : 0);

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
    const { steps, problems, isPlanned, variation } = current().run;
    const earlier = steps.get(id);
    if (isPlanned && earlier !== undefined) problems['repeated step'] ??= `the step of work ${id} has started twice`;
    steps.set(id, current());
    compute(id);
    if (variation.stepTicks !== undefined) await ctx.sleep(Math.floor(ctx.random() * variation.stepTicks));
    await ctx.entity(Book, '').ask.note(id, { requestId: key });
  }

  async function task(flow: Flow, id: number): Promise<void> {
    if (change === 'marker' && flow.version('pause') >= 1) await flow.sleep(300);
    await flow.step('note', (context) => step(id, context), { retry });
  }

  const defineTask = (name: string) => defineWorkflow(meta, name, task, { concurrency: { limit: 4 * version } });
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
  marker: define(2, 'marker'),
};

export const definitionsOf = (version: 1 | 2, { change }: Variation): Definitions =>
  version === 1 ? FIRST : SECOND[change ?? 'none'];
