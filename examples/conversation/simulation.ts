/**
 * Users talk and cancel while the server is killed, stopped and loses power, and its thread crashes. When the faults
 * end, each of their messages must be stored once and be followed by one answer.
 */
import { createSystem, isTroupeError, type System } from 'troupe';
import { start } from 'troupe/durable';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessWorld } from 'troupe/sim';
import { Conversation, type StoredMessage } from './conversation.ts';
import { answerTo } from './model.ts';

interface Observed {
  /** The messages that the server has accepted, by their index. */
  readonly accepted: Map<number, string>;
  history: readonly StoredMessage[] | undefined;
}

type World = ProcessWorld<{ server: System }, Observed>;

async function main(): Promise<System> {
  const system = await createSystem({ nodes: 1, askTimeout: 1_000 });
  await start(system, { entities: [Conversation], storage: { directory: './data' } });
  return system;
}

const simulation = defineProcessSimulation({
  name: 'conversation',
  observed: (): Observed => ({ accepted: new Map(), history: undefined }),
  processes: { server: main },
  faults: {
    processes: { gapMax: 600, lengthMax: 300 },
    network: { partitions: false, slowMax: 0 },
    broker: NO_BROKER_FAULTS,
  },
  safetyTicks: 2_000,
  run: (world) => talk(world, (id) => id),
  finally: {
    'the history has each accepted message once, and its answer': ({ observed: { accepted, history = [] } }) => {
      const wrong = history.find(({ index, role, text, isCancelled }) => {
        if (role === 'user') return accepted.get(index) !== text;
        const prompt = accepted.get(index - 1);
        return prompt === undefined || text !== (isCancelled ? '' : answerTo(prompt).join(''));
      });
      if (wrong !== undefined) return `unexpected message ${JSON.stringify(wrong)}`;
      return history.length === 2 * accepted.size || `${accepted.size} turns have ${history.length} messages`;
    },
  },
  sometimes: {
    'a turn is cancelled': ({ observed }) => observed.history?.some(({ isCancelled }) => isCancelled) === true,
    'the server loses power': ({ exits }) => exits.some(({ reason }) => reason === 'power-loss'),
  },
});

export default simulation;

export const bugs = [
  {
    id: 'no-request-id',
    what: 'a user repeats a message without its request id',
    inject: (): typeof simulation => ({ ...simulation, run: (world) => talk(world, () => undefined) }),
  },
];

async function talk(world: World, requestIdOf: (id: string) => string | undefined): Promise<void> {
  const { observed } = world;
  const conversation = (system: System) => system.entity(Conversation, 'demo');
  for (let count = 0; !world.isHealed; count++) {
    const [text, requestId] = [`count to ${1 + world.choose('tokens', 20)}`, requestIdOf(`say-${count}`)];
    const options = requestId === undefined ? {} : { requestId };
    const index = await repeat(world, text, (system) => conversation(system).ask.say(text, options));
    if (index !== null) observed.accepted.set(index, text);
    await world.sleep(world.choose('pause', 100));
    if (world.choose('cancel', 4) === 1) await repeat(world, 'cancel', (system) => conversation(system).ask.cancel());
  }
  // No call wakes the conversation, so its reminder must resume the last turn.
  await world.whenUp('server');
  await world.sleep(20_000);
  observed.history = await repeat(world, 'read', (system) => conversation(system).ask.page({ limit: 1_000 }));
}

async function repeat<T>(world: World, label: string, request: (system: System) => Promise<T>): Promise<T> {
  for (; ; await world.sleep(50))
    try {
      const result = await world.call('server', request, { label });
      world.completed();
      return result;
    } catch (error) {
      if (!isTroupeError(error)) throw error;
    }
}
