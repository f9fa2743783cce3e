/**
 * Simulates queues and topics with the code that ships. One process is killed, stopped and paused, its worker thread
 * crashes, and its store fails. Handlers fail, hang and end their thread. Clusters are part of the `stack` simulation.
 */
import { isTroupeError } from '@troupe/protocol';
import {
  defineProcessSimulation,
  NO_BROKER_FAULTS,
  type ProcessProperties,
  type ProcessSimulation,
  type ProcessWorld,
} from '@troupe/sim';
import {
  type Application,
  type Behavior,
  Events,
  type Job,
  Jobs,
  Ledger,
  main,
  optionsOf,
  sourcesOf,
} from './application.ts';
import { PROPERTIES } from './properties.ts';
import { Run } from './run.ts';

type World = ProcessWorld<{ a: Application }, Run>;

const SAFETY_TICKS = 1_200;
const BURSTS = 2;
const ENQUEUE_TIMEOUT = 1_000;
const BEHAVIORS: readonly Behavior[] = [
  ...(['quick', 'quick', 'quick', 'quick', 'quick', 'quick', 'slow', 'slow', 'slow', 'flaky', 'flaky'] as const),
  ...(['failing', 'rejected', 'stuck'] as const),
];
const NO_EFFECT = ['overloaded', 'timeout'];
/** The time that the consumers get to finish all messages. It is shorter than an idle consumer's longest wait. */
const SETTLE_TICKS = 55_000;

const CONDITIONS = [
  ...['queue', 'topic', 'entity'].map((target) => `a client uses the ${target}`),
  ...['the store is a directory', 'the store is external', 'a duplicate is recognized', 'a dead letter is requeued'],
  ...['TROUPE_QUEUE_OVERLOADED', 'TROUPE_QUEUE_OUTCOME_UNKNOWN', 'TROUPE_QUEUE_HANDLER_TIMEOUT'],
  ...['TROUPE_QUEUE_MESSAGE_RELEASED', 'TROUPE_QUEUE_CONSUMER_CRASHED'],
];

const simulation: ProcessSimulation<{ a: Application }, Run> = defineProcessSimulation<{ a: Application }, Run>({
  name: 'queue',
  nodeApis: 'reject',
  observed: (choose) => new Run(choose),
  processes: { a: main },
  faults: {
    processes: { gapMax: 1_200, lengthMax: 400 },
    // The process has no broker and no peer.
    network: { partitions: false, slowMax: 0 },
    broker: NO_BROKER_FAULTS,
    threads: { delayMax: 4 },
    disk: { failurePerMille: 50 },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 4 * SETTLE_TICKS,
  shownActors: [],
  async run(world) {
    const { observed } = world;
    observed.drawFailure = (label, count) => (world.isHealed ? 0 : world.choose(label, count));
    // An operation is an acknowledged message, or an attempt that runs to its end.
    observed.countOperation = () => world.completed();
    observed.crashWorker = () => {
      world.call('a', ({ system }) => system.kill('n1'), { label: 'a handler ends its thread' }).catch(() => {});
      return true;
    };
    await world.whenUp('a');
    const sends: Promise<void>[] = [];
    for (let burst = 0; burst < BURSTS; burst++) {
      for (let count = world.choose('burst', 6); count >= 0; count--) sends.push(send(world, newJob(world)));
      await world.sleep(world.choose('pause', SAFETY_TICKS / BURSTS));
    }
    await Promise.all(sends);
    await settle(world);
  },
  always: {
    'the process fails only with a typed error': ({ exits }) => {
      const exit = exits.at(-1);
      return exit?.reason !== 'failed' || isTroupeError(exit.error) || String(exit.error);
    },
  },
  finally: PROPERTIES,
  sometimes: {
    ...Object.fromEntries(CONDITIONS.map((name) => [name, ({ observed }) => observed.reached.has(name)])),
    'the process stops gracefully': ({ exits }) => exits.at(-1)?.reason === 'stopped',
    'the process loses power': ({ exits }) => exits.at(-1)?.reason === 'power-loss',
  } satisfies ProcessProperties<Run>,
});

function newJob(world: World): Job {
  const number = ++world.observed.lastNumber;
  return {
    number,
    behavior: number === 2 && world.choose('fatal', 2) === 1 ? 'fatal' : world.pick('behavior', BEHAVIORS),
    delay: world.pick('delay', [0, 0, 0, 300]),
    key: world.pick('ordering key', [undefined, undefined, 'k', 'k', 'l']),
    padding: number % 4 === 0 ? 'x'.repeat(600) : '',
  };
}

/** Repeats a job until it is acknowledged, or until it is rejected without any effect. */
async function send(world: World, job: Job): Promise<void> {
  const { observed } = world;
  const options = { ...optionsOf(job), deduplicationId: `job-${job.number}`, timeout: ENQUEUE_TIMEOUT };
  const request = async ({ system, queues }: Application): Promise<number | undefined> => {
    if (observed.target === 'entity') return void (await system.entity(Ledger, 'l').ask.record(job));
    const isQueue = observed.target === 'queue';
    const { id, isDuplicate } = await (isQueue
      ? queues.enqueue(Jobs, job, options)
      : queues.publish(Events, job, options));
    if (isDuplicate) observed.reached.add('a duplicate is recognized');
    return id;
  };
  for (let mayBeStored = false; ; await world.sleep(200)) {
    await world.whenUp('a');
    try {
      observed.acknowledged.set(job.number, await world.call('a', request, { label: `send job ${job.number}` }));
      break;
    } catch (error) {
      const { code, kind } = expected(error);
      observed.reached.add(code);
      if (!mayBeStored && observed.target === 'queue' && NO_EFFECT.includes(kind))
        return void observed.rejected.add(job.number);
      mayBeStored ||= code !== 'TROUPE_SIM_NOT_DELIVERED';
    }
  }
  world.completed();
  if (job.number === 1) await world.call('a', request, { label: 'send job 1 again' }).catch(expected);
  if (observed.target !== 'queue' || job.number % 3 !== 0) return;
  const stats = await world.call('a', ({ queues }) => queues.stats(Jobs), { label: 'read the depth' }).catch(expected);
  if ('depth' in stats) observed.depthMax = Math.max(observed.depthMax, stats.depth);
}

/** Waits for the consumers, requeues the rejected messages that have no ordering key, and reads the final state. */
async function settle(world: World): Promise<void> {
  const { observed } = world;
  const call = async <T>(label: string, request: (application: Application) => Promise<T>): Promise<T> => {
    for (; ; await world.sleep(1_000)) {
      await world.whenUp('a');
      const result = await world.call('a', request, { label }).then((value) => ({ value }), expected);
      if ('value' in result) return result.value;
    }
  };
  await world.sleep(SETTLE_TICKS);
  for (const source of sourcesOf(observed)) {
    let dead = await call('list the dead letters', ({ queues }) => queues.deadLetters(source));
    for (const { error } of dead) observed.reached.add(error.code ?? '');
    const letter = dead.find(({ payload }) => payload.behavior === 'rejected' && payload.key === undefined);
    const history = observed.histories.get(`${source.name} ${letter?.payload.number}`);
    if (letter !== undefined && history !== undefined) {
      history.isRequeued = true;
      if (await call('requeue', ({ queues }) => queues.requeue(source, letter.id)))
        observed.reached.add('a dead letter is requeued');
      await world.sleep(1_000);
      dead = await call('list the dead letters', ({ queues }) => queues.deadLetters(source));
    }
    observed.final.push({ dead, stats: await call('read the counts', ({ queues }) => queues.stats(source)) });
  }
}

/** @throws an error that no valid request should cause */
function expected(error: unknown): { readonly code: string; readonly kind: string } {
  if (!isTroupeError(error) || (error.kind === 'invalid' && !error.code.startsWith('TROUPE_SIM_'))) throw error;
  return error;
}

/** The simulation of queues that `troupe sim queue` runs. */
export default simulation;
