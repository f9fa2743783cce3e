/** Troupe's DHT with default settings: five members on worker threads, and the clients on the calling thread. */
import { pickThresholds } from '@troupe/protocol/internal';
import { createSystem } from 'troupe';
import { type DhtStore, type StartOptions, start } from 'troupe/dht';
import type { Bench } from '../harness/outcome.ts';
import { clientsBench, KEYS, REBALANCED_KEYS, RealValues, VALUE } from '../workloads/dht.ts';
import type { RealValue } from '../workloads/real-values.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare } from './subject.ts';

export const dht: Readonly<Record<string, Prepare>> = {
  'put-64': () => steady('put-64', put, {}),
  'put-durable-64': durable,
  'get-64': () => steady('get-64', get, {}),
  'get-1': () => steady('get-1', get, {}, 1),
  'put-real-64': () => real('put-real-64'),
  'get-real-64': () => real('get-real-64'),
  'put-strong-64': () => steady('put-strong-64', put, { level: 'strong' }),
  'get-strong-64': () => steady('get-strong-64', get, { level: 'strong' }),
  'put-rebalancing-64': rebalancing,
};

export const dhtByMessage: Readonly<Record<string, Prepare>> = {
  'get-64': () => byMessage('get-64'),
  'get-1': () => byMessage('get-1', 1),
};

type Store = DhtStore<RealValue>;
type Settings = Omit<StartOptions<RealValue>, 'nodes'>;

const NODES = ['n1', 'n2', 'n3', 'n4', 'n5'];
const SPARE = 'n6';
const LOADED_AT_ONCE = 1_000;
/** The number of gets after which a client begins to read shared memory. */
const SHARING_THRESHOLD = 'dht.shared-reads.readsBeforeSharing';

/** `put` resolves only after W replicas have acknowledged it. */
const put = (store: Store, key: string): Promise<boolean> => store.put(key, VALUE).then(() => true);
const get = (store: Store, key: string): Promise<boolean> => store.get(key).then((value) => value === VALUE);

async function loaded(settings: Settings, keys: number, spareNodes: readonly string[] = [], values?: RealValues) {
  const system = await createSystem({ nodes: [...NODES, ...spareNodes], logLevel: 'error' });
  const store = await start<RealValue>(system, { nodes: NODES, ...settings });
  for (let first = 0; first < keys; first += LOADED_AT_ONCE) {
    const batch = Array.from({ length: LOADED_AT_ONCE }, (_, n) => `key-${first + n}`);
    await Promise.all(batch.map((key) => store.put(key, values?.of(key) ?? VALUE)));
  }
  // Members keep read tables only once a client reads, and the puts must pay for them.
  await store.getMany(KEYS.slice(0, LOADED_AT_ONCE));
  return { store, close: () => store.close().then(() => system[Symbol.asyncDispose]()) };
}

async function steady(name: string, operation: typeof put, settings: Settings, clients?: number): Promise<Bench> {
  const { store, close } = await loaded(settings, KEYS.length);
  return { ...clientsBench(name, (key) => operation(store, key), clients), close };
}

async function real(name: 'put-real-64' | 'get-real-64'): Promise<Bench> {
  const values = new RealValues();
  const { store, close } = await loaded({}, KEYS.length, [], values);
  const putReal = (key: string) => store.put(key, values.of(key)).then(() => true);
  const getReal = (key: string) => store.get(key).then((value) => values.matches(key, value));
  return { ...clientsBench(name, name === 'put-real-64' ? putReal : getReal), close };
}

async function durable(): Promise<Bench> {
  const { folder, remove } = scratch();
  const { store, close } = await loaded({ storage: { directory: folder } }, KEYS.length);
  return { ...clientsBench('put-durable-64', (key) => put(store, key)), close: () => close().finally(remove) };
}

/** No option turns off the reads from shared memory, so this raises their threshold as a simulation would. */
function byMessage(name: string, clients?: number): Promise<Bench> {
  const declared = new Set<string>();
  pickThresholds((threshold) => {
    declared.add(threshold);
    return threshold === SHARING_THRESHOLD ? Number.POSITIVE_INFINITY : undefined;
  });
  if (!declared.has(SHARING_THRESHOLD))
    throw new Error(`Cannot turn off reads from shared memory: the threshold ${SHARING_THRESHOLD} does not exist.`);
  return steady(name, get, {}, clients);
}

async function rebalancing(): Promise<Bench> {
  const { store, close } = await loaded({}, REBALANCED_KEYS, [SPARE]);
  let isRunning = true;
  const changes = (async () => {
    while (isRunning) {
      await store.join(SPARE);
      await store.leave(SPARE);
    }
  })();
  return {
    ...clientsBench('put-rebalancing-64', (key) => put(store, key)),
    async close() {
      isRunning = false;
      await changes;
      await close();
    },
  };
}
