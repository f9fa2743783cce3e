/**
 * Simulates queues and topics with the code that ships. One process is killed, stopped and paused, its worker thread
 * crashes, and its store fails. Handlers fail, hang and end their thread. An operator cancels, pauses, purges and schedules.
 * Clusters are part of the `stack` simulation.
 */
import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessProperties, type ProcessSimulation } from '@troupe/sim';
import { type Application, Jobs, main, sourcesOf } from './application.ts';
import { insist, newJob, send, submit, type World } from './clients.ts';
import { allDeadLetters, OPERATIONS, overfill, releaseTogether, requeue } from './operator.ts';
import { PROPERTIES } from './properties.ts';
import { Run } from './run.ts';

const SAFETY_TICKS = 1_200;
const BURSTS = 2;
/** The time that the consumers get to finish all messages. It is shorter than an idle consumer's longest wait. */
const SETTLE_TICKS = 55_000;

const CONDITIONS = [
  ...['queue', 'topic', 'entity'].map((target) => `a client uses the ${target}`),
  ...['the store is a directory', 'the store is external', 'a duplicate is recognized'],
  ...['ready', 'active', 'delayed', 'blocked'].map((state) => `a message is cancelled while it is ${state}`),
  ...['a message is purged', 'a schedule fires', 'a handler postpones its message'],
  ...['a dead letter is requeued behind another message', 'messages with priorities are ready together'],
  'a producer waits for capacity',
  ...['TROUPE_QUEUE_OVERLOADED', 'TROUPE_QUEUE_OUTCOME_UNKNOWN', 'TROUPE_QUEUE_HANDLER_TIMEOUT'],
  ...['TROUPE_QUEUE_MESSAGE_RELEASED', 'TROUPE_QUEUE_CONSUMER_CRASHED'],
];

const simulation: ProcessSimulation<{ a: Application }, Run> = defineProcessSimulation<{ a: Application }, Run>({
  name: 'queue',
  variesThresholds: true,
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
    // An operation is an acknowledged message, an attempt that runs to its end, or a cancellation.
    observed.countOperation = () => world.completed();
    observed.crashWorker = () => {
      world.call('a', ({ system }) => system.kill('n1'), { label: 'a handler ends its thread' }).catch(() => {});
      return true;
    };
    await world.whenUp('a');
    const operation = world.pick('operation', ['cancel', 'cancel', 'cancel', 'pause', 'pause', 'purge', 'schedule']);
    const tasks = [world.sleep(world.choose('operator', SAFETY_TICKS / 2)).then(() => OPERATIONS[operation]?.(world))];
    for (let count = 0; count < BURSTS; count++) {
      tasks.push(burst(world));
      await world.sleep(world.choose('pause', SAFETY_TICKS / BURSTS));
    }
    await Promise.all(tasks);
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

async function burst(world: World): Promise<void> {
  const { observed } = world;
  while (observed.isPurging) await world.sleep(50);
  // Each job of a topic is handled twice.
  const length = (observed.target === 'queue' ? 10 : 6) + world.choose('burst', 8);
  const jobs = Array.from({ length }, () => newJob(world));
  for (const { number } of jobs) observed.mayBeRepeated.add(number);
  await send(world, jobs);
  const [first] = jobs;
  if (observed.target === 'queue') {
    const { depth } = await insist(world, 'read the depth', ({ queues }) => queues.stats(Jobs));
    observed.depthMax = Math.max(observed.depthMax, depth);
  }
  if (first?.number === 1 && observed.acknowledged.has(1))
    await insist(world, 'send job 1 again', (application) => submit(observed, application, first));
  for (const { number } of jobs) observed.mayBeRepeated.delete(number);
}

/** Waits for the consumers, does what needs a quiet queue, and reads the final state. */
async function settle(world: World): Promise<void> {
  const { observed } = world;
  await world.sleep(SETTLE_TICKS);
  await releaseTogether(world);
  await requeue(world);
  await overfill(world);
  await world.sleep(2_000);
  for (const source of sourcesOf(observed)) {
    const [dead, stats] = await insist(world, 'read the final state', ({ queues }) =>
      Promise.all([allDeadLetters(queues, source), queues.stats(source)]),
    );
    for (const { error } of dead) observed.reached.add(error.code ?? '');
    observed.final.push({ dead, stats });
  }
}

/** The simulation of queues that `troupe sim queue` runs. */
export default simulation;
