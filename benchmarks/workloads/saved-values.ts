/** Saves real values as bytes and loads them again. Troupe holds them in actors, and its peers in plain objects. */
import type { Bench } from '../harness/outcome.ts';
import { REAL_VALUES, type RealValue } from './real-values.ts';
import { SAVED_HOLDERS, SAVED_VALUES } from './snapshot.ts';

export type Rows = Readonly<Record<string, RealValue>>;

/** A subject that holds the rows. */
export interface Saver {
  save(): Promise<Uint8Array> | Uint8Array;
  load(bytes: Uint8Array): Promise<Loaded> | Loaded;
  close?(): Promise<void>;
}

export interface Loaded {
  /** Returns the number of values, and releases them. It is not timed. */
  count(): Promise<number> | number;
}

/** Returns the rows of each holder. No two values share an object. */
function holders(): Rows[] {
  const values = REAL_VALUES['real-json']?.() ?? [];
  const size = SAVED_VALUES / SAVED_HOLDERS;
  const row = (id: number) => [`key-${id}`, structuredClone(values[id % values.length] as RealValue)] as const;
  return Array.from({ length: SAVED_HOLDERS }, (_, holder) =>
    Object.fromEntries(Array.from({ length: size }, (_, at) => row(holder * size + at))),
  );
}

/** Returns the workload for a subject. */
export function savedValues(hold: (all: Rows[]) => Promise<Saver> | Saver): Record<'real-json', () => Promise<Bench>> {
  async function prepare(): Promise<Bench> {
    const saver = await hold(holders());
    return {
      async run() {
        const started = performance.now();
        const bytes = await saver.save();
        const saved = performance.now();
        const loaded = await saver.load(bytes);
        const ended = performance.now();
        const figures = {
          'real-json': saved - started,
          'real-json-restore': ended - saved,
          'real-json-bytes': bytes.length,
        };
        return { sent: SAVED_VALUES, handled: await loaded.count(), milliseconds: ended - started, figures };
      },
      close: () => saver.close?.(),
    };
  }
  return { 'real-json': prepare };
}

/** Returns the workload for a peer that only serializes. */
export const serializedValues = (
  encode: (all: Rows[]) => Uint8Array,
  decode: (bytes: Uint8Array) => Rows[],
): ReturnType<typeof savedValues> =>
  savedValues((all) => ({
    save: () => encode(all),
    load(bytes) {
      const loaded = decode(bytes);
      return { count: () => loaded.reduce((sum, rows) => sum + Object.keys(rows).length, 0) };
    },
  }));
