/** Puts and gets of real values, for every key-value store. */
import type { Bench } from '../harness/outcome.ts';
import { fingerprint, REAL_VALUES, type RealValue } from './real-values.ts';
import { askBench } from './round-trips.ts';
import { rate, type Workload } from './workload.ts';

const IN_FLIGHT = 16;
/** The requests in flight then fit in the flow-control window of the client of etcd. */
const JSON_BYTES_MAX = 4_000;

/** A store with one key for each value. */
export interface RealStore {
  put(key: string, value: RealValue): Promise<unknown>;
  get(key: string): Promise<unknown>;
  close(): Promise<void>;
}

/** @param where how the store keeps its data */
export const realStoreWorkloads = (where: string): Workload[] =>
  ['put', 'get'].map((call) => ({
    name: `${call}-real-json`,
    about: `Linearizable ${call}s of the parsed package.json files in node_modules, up to ${JSON_BYTES_MAX} bytes each, ${where}, with ${IN_FLIGHT} in flight.`,
    results: [rate(`${call}-real-json`, `${call}s/s`)],
    count: 200_000,
  }));

/** Returns a subject's two workloads. */
export function realStoreBenches(open: () => Promise<RealStore>): Record<string, () => Promise<Bench>> {
  const prepare = async (isPut: boolean): Promise<Bench> => {
    const values = (REAL_VALUES['real-json']?.() ?? []).filter(
      (value) => Buffer.byteLength(JSON.stringify(value)) <= JSON_BYTES_MAX,
    );
    const expected = values.map(fingerprint);
    const store = await open();
    const put = async (n: number): Promise<number> => {
      const at = n % values.length;
      await store.put(`key-${at}`, values[at] as RealValue);
      return expected[at] as number;
    };
    const get = async (n: number): Promise<number> =>
      fingerprint((await store.get(`key-${n % values.length}`)) as RealValue);
    for (const at of values.keys()) await put(at);
    const bench = askBench({ ask: isPut ? put : get }, IN_FLIGHT, (n) => expected[n % values.length] as number);
    return { ...bench, close: store.close };
  };
  return { 'put-real-json': () => prepare(true), 'get-real-json': () => prepare(false) };
}

/** Adapts the `KeyValueStore` of any protocol. */
export function realStoreOf(
  store: Pick<RealStore, 'put'> & Disposable & { get(key: string): Promise<{ readonly value: unknown } | null> },
  close: () => Promise<void>,
): RealStore {
  return {
    put: (key, value) => store.put(key, value),
    get: async (key) => (await store.get(key))?.value,
    close() {
      store[Symbol.dispose]();
      return close();
    },
  };
}
