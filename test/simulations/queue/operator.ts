/** What an operator does to the first queue or subscription of a run. */
import type { DeadLetter, Queues, Subscription } from '@troupe/queue';
import { type Job, MAX_DEPTH, sourcesOf, Ticks } from './application.ts';
import { insist, newJob, send, type World } from './clients.ts';

const sourceOf = (world: World): Subscription<Job> => sourcesOf(world.observed)[0] as Subscription<Job>;

/** Each run does one of these while faults are injected. */
export const OPERATIONS: Readonly<Record<string, (world: World) => Promise<void>>> = { cancel, pause, purge, schedule };

async function cancel(world: World): Promise<void> {
  const [{ observed }, source] = [world, sourceOf(world)];
  const listed = await insist(world, 'list', ({ queues }) => toArray(queues.messages(source)));
  const cancelOne = async ({ id, payload: { number } }: (typeof listed)[number]): Promise<void> => {
    observed.mayBeRemoved.add(number);
    const selector = number % 2 === 0 ? id : { deduplicationId: `job-${number}` };
    const state = await insist(world, `cancel job ${number}`, ({ queues }) => queues.cancel(source, selector));
    if (state !== undefined && state !== 'active') observed.removed.add(number);
    observed.reached.add(`a message is cancelled while it is ${state}`);
    world.completed();
  };
  const chosen = listed.filter(
    ({ payload }) => world.choose('cancel', 2) === 1 && !observed.mayBeRepeated.has(payload.number),
  );
  await Promise.all(chosen.map(cancelOne));
}

async function pause(world: World): Promise<void> {
  const [{ observed }, source] = [world, sourceOf(world)];
  await insist(world, 'pause', ({ queues }) => queues.pause(source));
  observed.pausedAfter = observed.lastNumber;
  const sending = send(world, [newJob(world)]);
  await world.sleep(400);
  observed.pausedAfter = Infinity;
  await insist(world, 'resume', ({ queues }) => queues.resume(source));
  await sending;
}

async function purge(world: World): Promise<void> {
  const [{ observed }, source] = [world, sourceOf(world)];
  const job = newJob(world, { delay: 20_000, key: undefined });
  const dueAt = world.now + job.delay;
  await send(world, [job]);
  const selector = { deduplicationId: `job-${job.number}` };
  const stored = await insist(world, 'get', ({ queues }) => queues.get(source, selector));
  observed.isPurging = observed.target === 'queue';
  while (observed.isPurging && observed.mayBeRepeated.size > 0) await world.sleep(50);
  await insist(world, 'purge', ({ queues }) => queues.purge(source));
  observed.isPurging = false;
  for (let number = 1; number <= observed.lastNumber; number++) observed.mayBeRemoved.add(number);
  if (stored === undefined || world.now >= dueAt) return;
  observed.removed.add(job.number);
  observed.reached.add('a message is purged');
}

async function schedule(world: World): Promise<void> {
  const overlap = world.pick('overlap', ['allow', 'skip'] as const);
  await insist(world, 'schedule', ({ queues }) =>
    queues.schedule(Ticks, 'tick', { cron: '* * * * * *', payload: null, overlap }),
  );
  // The run does not end unless the schedule fires.
  do await world.sleep(2_000);
  while ((await insist(world, 'count the ticks', ({ queues }) => queues.stats(Ticks))).depth === 0);
  await insist(world, 'unschedule', ({ queues }) => queues.unschedule(Ticks, 'tick'));
  const ticks = await insist(world, 'list the ticks', ({ queues }) => toArray(queues.messages(Ticks)));
  world.observed.ticks = { overlap, seconds: ticks.map(({ enqueuedAt }) => Math.floor(enqueuedAt / 1_000)) };
  world.observed.reached.add('a schedule fires');
}

/** Requeues a rejected message behind a new one with its ordering key. */
export async function requeue(world: World): Promise<void> {
  const [{ observed }, source] = [world, sourceOf(world)];
  const dead = await insist(world, 'list the dead letters', ({ queues }) => allDeadLetters(queues, source));
  const rejected = dead.filter(({ payload }) => payload.behavior === 'rejected');
  const letter = rejected.find(({ orderingKey }) => orderingKey !== undefined) ?? rejected[0];
  const history = observed.histories.get(`${source.name} ${letter?.payload.number}`);
  if (letter === undefined || history === undefined) return;
  if (letter.orderingKey !== undefined && observed.target !== 'entity') {
    await send(world, [newJob(world, { behavior: 'quick', key: letter.orderingKey, delay: 500 })]);
    observed.reached.add('a dead letter is requeued behind another message');
  }
  history.isRequeued = true;
  await insist(world, 'requeue', ({ queues }) => queues.requeue(source, letter.id));
}

/** Makes several jobs ready together. Without faults, a single consumer then starts them in the order of their priorities. */
export async function releaseTogether(world: World): Promise<void> {
  const [{ observed }, source] = [world, sourceOf(world)];
  if (!observed.hasPriorities || observed.target === 'entity' || (observed.hasWorker && observed.hasSecondConsumer))
    return;
  const jobs = Array.from({ length: 5 }, () => newJob(world, { behavior: 'quick', key: undefined, delay: 0 }));
  await insist(world, 'pause', ({ queues }) => queues.pause(source));
  await send(world, jobs);
  await insist(world, 'resume', ({ queues }) => queues.resume(source));
  observed.releasedTogether = jobs;
  observed.reached.add('messages with priorities are ready together');
}

/** Sends more jobs than the queue holds. Without faults, the producer waits for capacity and none is rejected. */
export async function overfill(world: World): Promise<void> {
  const { observed } = world;
  if (observed.target !== 'queue' || world.choose('overfill', 4) < 3) return;
  const length = MAX_DEPTH + 2;
  const jobs = Array.from({ length }, () => newJob(world, { behavior: 'quick', key: undefined, delay: 0 }));
  await send(world, jobs);
  observed.rejectedWithoutFaults = jobs.find(({ number }) => observed.rejected.has(number));
  observed.reached.add('a producer waits for capacity');
}

export async function allDeadLetters(queues: Queues, source: Subscription<Job>): Promise<DeadLetter<Job>[]> {
  const all: DeadLetter<Job>[] = [];
  for (;;) {
    const page = await queues.deadLetters(source, { after: all.at(-1)?.id });
    if (page.length === 0) return all;
    all.push(...page);
  }
}

async function toArray<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
