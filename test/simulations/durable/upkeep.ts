/**
 * Simulates two migrations with their sweeps, while one customer is erased. The process, its worker and its disk fail
 * meanwhile, and a deployment can interrupt a sweep. The last deployment has no code that migrates.
 */
import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessSimulation, type ProcessWorld } from '@troupe/sim';
import { type Application, ITEM_KEYS, main, type Run, Signup } from './upkeep-application.ts';

type World = ProcessWorld<{ a: Application }, Run>;
type Entity = readonly [name: 'Note' | 'Folder', key: string];

/** The keys of the customer that is erased start with this prefix. One is the prefix, and two others sort next to them. */
const PREFIX = 'ann/';
const KEYS = ['ann', PREFIX, 'ann/1', 'ann0'];
const KEPT = KEYS.filter((key) => !key.startsWith(PREFIX));
const NAMES = ['Note', 'Folder'] as const;
const ENTITIES = NAMES.flatMap((name) => KEYS.map((key): Entity => [name, key]));
const SWEEP_INTERRUPTED = 'a sweep is interrupted';
const ERASURE_INTERRUPTED = 'an erasure is interrupted';

async function scenario(world: World): Promise<void> {
  const { observed: run } = world;
  await Promise.all([...ENTITIES.map((entity) => fill(world, entity)), ...KEYS.map((id) => signUp(world, id))]);
  const tokens = new Map<string, string>();
  const readSome = async (): Promise<void> => {
    for (let count = 0; count < 3; count++) {
      await world.sleep(world.choose('read delay', 40));
      await read(world, [world.pick('definition', NAMES), world.pick('key', KEPT)], tokens);
    }
  };
  await deploy(world, 1);
  const work = Promise.all([
    readSome(),
    erase(world),
    world.sleep(world.choose('sweep delay', 160)).then(() => sweep(world)),
  ]);
  await world.sleep(world.choose('deployment delay', 150));
  await deploy(world, 2);
  await Promise.all([work, readSome(), sweep(world)]);

  await deploy(world, 3);
  for (const entity of ENTITIES) if (entity[1].startsWith(PREFIX)) await fill(world, entity);
  for (const entity of ENTITIES) await read(world, entity, tokens);
  const left = await call(world, 'list', async ({ app, definitions }) => [
    ...(await Promise.all(NAMES.map((name) => collect(app.entities.keys(definitions[name]))))),
    (await app.workflows.list()).map(({ id }) => id),
    (await app.workflows.list({ status: 'completed' })).map(({ id }) => id),
  ]);
  for (const keys of left) if (keys.join() !== KEPT.join()) run.problems.push(`[${keys}] remain, and not [${KEPT}]`);
  run.isFinished = true;
}

async function collect(keys: AsyncIterable<string>): Promise<string[]> {
  const all: string[] = [];
  for await (const key of keys) all.push(key);
  return all;
}

async function deploy(world: World, deployment: number): Promise<void> {
  world.kill('a');
  world.observed.deployment = deployment;
  await world.start('a').catch(() => {});
}

/** A repeated call must not apply again, even after the erase. */
function fill(world: World, [name, key]: Entity): Promise<unknown> {
  return call(world, `fill ${name} ${key}`, ({ system, definitions }) =>
    system
      .entity(definitions[name], key)
      .ask.fill(`secret of ${key}`, { requestId: 'fill' })
      .catch((error: unknown) => isTroupeError(error, 'TROUPE_ENTITY_REPLY_DISCARDED') || Promise.reject(error)),
  );
}

const signUp = (world: World, id: string): Promise<unknown> =>
  call(world, `sign up ${id}`, ({ app }) => app.workflows.run(Signup, `secret of ${id}`, { id }));

async function read(world: World, [name, key]: Entity, tokens: Map<string, string>): Promise<void> {
  const { state, items, version } = await call(world, `read ${name} ${key}`, async (application) => ({
    ...(await application.system.entity(application.definitions[name], key).ask.read()),
    version: application.definitions.version,
  }));
  const report = (problem: string): void => void world.observed.problems.push(`${name} ${key} ${problem}`);
  const isErased = key.startsWith(PREFIX);
  const count = name === 'Folder' && !isErased ? ITEM_KEYS.length : 0;
  if (state.fills !== (isErased ? 0 : 1) || items.length !== count)
    report(`was filled ${state.fills} times, and has ${items.length} items`);
  const values = isErased ? [] : [state, ...items.map(([, value]) => value)];
  for (const { versions } of values)
    if (versions.join() !== [1, 2, 3].slice(0, version).join()) report(`has had the versions [${versions}]`);
  const [seen, found] = [tokens.get(name + key), values.map(({ token }) => token).join()];
  if (seen !== undefined && seen !== found) report(`had the tokens [${seen}], but now has [${found}]`);
  tokens.set(name + key, found);
}

function sweep(world: World): Promise<void> {
  const migrate = async ({ app, definitions }: Application): Promise<void> => {
    for (const name of NAMES) await app.entities.migrate(definitions[name], { timeout: 2_000 });
  };
  return call(world, 'sweep', migrate, SWEEP_INTERRUPTED);
}

async function erase(world: World): Promise<void> {
  await world.sleep(world.choose('erasure delay', 100));
  const eraseAll = async ({ system, app, definitions }: Application): Promise<void> => {
    for (const name of NAMES)
      for await (const key of app.entities.keys(definitions[name], { prefix: PREFIX }))
        await system.entity(definitions[name], key).ask.erase();
    for (const { id } of await app.workflows.list({ prefix: PREFIX })) await app.workflows.delete(Signup, id);
  };
  await call(world, 'erase', eraseAll, ERASURE_INTERRUPTED);
}

/** Repeats a request until it succeeds. @throws (rejects) an error that no valid request should cause */
async function call<T>(
  world: World,
  label: string,
  request: (app: Application) => Promise<T>,
  onRetry?: string,
): Promise<T> {
  for (; ; await world.sleep(50)) {
    await world.whenUp('a');
    try {
      const result = await world.call('a', request, { label });
      world.completed();
      return result;
    } catch (error) {
      const isWrong = !isTroupeError(error) || error.kind === 'invalid' || error.code === 'TROUPE_ENTITY_UNREADABLE';
      if (isWrong && !(isTroupeError(error) && error.code.startsWith('TROUPE_SIM_'))) throw error;
      if (onRetry !== undefined) world.observed.reached.add(onRetry);
    }
  }
}

/** The simulation that `troupe sim durable:upkeep` runs. */
export const upkeep: ProcessSimulation<{ a: Application }, Run> = defineProcessSimulation<{ a: Application }, Run>({
  name: 'durable:upkeep',
  nodeApis: 'reject',
  variesThresholds: true,
  observed: (choose) => ({
    isOnRaft: choose('Raft', 10) === 9,
    hasWorker: choose('worker', 4) === 3,
    deployment: 0,
    tokens: 0,
    problems: [],
    reached: new Set(),
    isFinished: false,
  }),
  processes: { a: main },
  faults: {
    processes: { gapMax: 400, lengthMax: 100 },
    // The process has no broker and no peer.
    network: { partitions: false, slowMax: 0 },
    broker: NO_BROKER_FAULTS,
    threads: { delayMax: 4 },
    disk: { failurePerMille: 20 },
  },
  safetyTicks: 2_000,
  livenessTicks: 120_000,
  shownActors: [],
  run: scenario,
  always: {
    'every value is migrated once, and erased data stays erased': ({ observed }) => observed.problems[0] ?? true,
    'the process fails only with a typed error': ({ exits }) => {
      const exit = exits.at(-1);
      return exit?.reason !== 'failed' || isTroupeError(exit.error) || String(exit.error);
    },
  },
  finally: { 'code without migrations reads every entity': ({ observed }) => observed.isFinished },
  sometimes: {
    [SWEEP_INTERRUPTED]: ({ observed }) => observed.reached.has(SWEEP_INTERRUPTED),
    [ERASURE_INTERRUPTED]: ({ observed }) => observed.reached.has(ERASURE_INTERRUPTED),
    'a Raft store is migrated': ({ observed }) => observed.isOnRaft && observed.isFinished,
    'the process loses power': ({ exits }) => exits.at(-1)?.reason === 'power-loss',
  },
});
