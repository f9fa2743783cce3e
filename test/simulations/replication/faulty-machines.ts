/** Users' machines with every kind of snapshot. They can diverge, throw, and leave a field out of their snapshots. */
import { deserialize, serialize } from 'node:v8';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { pagedSnapshots } from '@troupe/state-machine/internal';
import type { Run } from '../model/run.ts';
import type { Machine } from './replica.ts';

export const FORMATS = ['plain', 'json', 'v8', 'opaque', 'items', 'incremental', 'paged'] as const;
export type Format = (typeof FORMATS)[number];

export interface State {
  value: unknown;
  /** One mark for each command, so that different counts have different bytes. */
  marks: string;
  padding: string;
}

/** What the model controls and observes in one replica's machine. */
export class Probe {
  /** Hidden state. An incomplete snapshot does not restore it. */
  count = 0;
  isSnapshotIncomplete = false;
  throws = false;
  /** The incremental snapshots and digests in progress, and their peak. */
  open = 0;
  openMax = 0;
  steps = 40;
  onStep = (): void => {};

  *iterate(): Generator<undefined, void, void> {
    this.openMax = Math.max(this.openMax, ++this.open);
    try {
      for (let left = this.steps; left > 0; left--) yield void this.onStep();
      if (this.throws) throw new Error('broken');
    } finally {
      this.open--;
    }
  }
}

const toJson = (state: State): Buffer => Buffer.from(JSON.stringify(state));
const fromJson = (data: Uint8Array): State => JSON.parse(Buffer.from(data).toString());

export function machineOf(format: Format, probe: Probe, version = '1'): Machine<State> {
  const restoring = (decode: (data: Uint8Array) => unknown) => (data: Uint8Array) => {
    const state = decode(data) as State;
    probe.count = probe.isSnapshotIncomplete ? 0 : state.marks.length;
    return state;
  };
  function* snapshotInTurns(state: State): Generator<void, Uint8Array[], void> {
    const bytes = toJson(state);
    yield* probe.iterate();
    return [bytes.subarray(0, 5), bytes.subarray(5)];
  }
  function* digestItems({ value, marks }: State): Iterable<unknown> {
    yield value;
    yield* probe.iterate();
    yield marks;
  }
  const [json, v8] = [
    { snapshot: toJson, restore: restoring(fromJson) },
    { snapshot: serialize, restore: restoring(deserialize) },
  ];
  const methods = {
    plain: { snapshot: plainToBytes, restore: restoring(plainFromBytes) },
    json,
    v8,
    opaque: {
      snapshot: (state: State) => toJson(state).reverse(),
      restore: restoring((data) => fromJson(Uint8Array.from(data).reverse())),
    },
    items: {
      ...v8,
      digestItems,
      *snapshotInTurns(state: State) {
        const bytes = serialize(state);
        yield;
        return [bytes];
      },
    },
    incremental: { ...json, snapshotInTurns },
    paged: pagedSnapshots<State>(
      function* (state, writer) {
        writer.write(state);
        yield* probe.iterate();
      },
      function* (data) {
        yield;
        return restoring(plainFromBytes)(data);
      },
    ),
  };
  return {
    version,
    create: () => ({ value: null, marks: '', padding: '' }),
    apply: (state) => void (state.marks = '|'.repeat(++probe.count)),
    query: () => null,
    ...methods[format],
  };
}

/** Builds values that are equal exactly if their variants are. `order` arranges the parts whose order has no meaning. */
type Shape = (variant: number, order: <T>(items: T[]) => T[]) => unknown;

const rotated = <T>(items: T[], by: number): T[] => [...items.slice(by), ...items.slice(0, by)];

const JSON_LEAVES: Shape[] = [
  (variant) => `text ${'xyz'[variant]}`,
  (variant) => `${variant}`.padStart(80),
  (variant) => variant,
  (variant) => variant / 4,
  (variant) => [null, true, false][variant],
  (variant) => [null, 'null', {}][variant],
  (variant) => rotated(['ab', 'cd', 'ef'], variant),
  (variant) => rotated([[1], [2], [3]], variant),
  (variant) => [
    0,
    ...rotated(
      [
        [1, 2],
        [3, 4],
        [5, 6],
      ],
      variant,
    ),
  ],
];
const PLAIN_LEAVES: Shape[] = [
  ...JSON_LEAVES,
  (variant) => [Uint8Array.of(1, 2), [1, 2], { 0: 1, 1: 2 }][variant],
  (variant) => Uint8Array.from(rotated([1, 2, 3], variant)),
  (variant) => Uint8Array.of(variant).buffer,
  (variant) => Float64Array.of(variant / 4),
  (variant) => BigInt(variant),
  (variant) => new URLSearchParams({ variant: `${variant}` }),
];
const V8_LEAVES: Shape[] = [
  ...PLAIN_LEAVES.slice(JSON_LEAVES.length, -1),
  (variant) => new Date(variant),
  (variant) => new DataView(Uint8Array.of(variant).buffer),
  (variant) => new RegExp(`${variant}`),
  (variant) => Object.assign(new Error(`${variant}`), { stack: '' }),
  (variant) => Object(variant),
];
const CONTAINERS: ((pairs: [string, unknown][]) => unknown)[] = [
  (pairs) => pairs,
  (pairs) => Object.fromEntries(pairs),
  (pairs) => new Map(pairs),
  (pairs) => new Set(pairs.map(([, value]) => value)),
];

/** @param isOpaque whether only the counts of the snapshot's bytes are compared */
export function newShape(run: Run, format: Format, isOpaque: boolean): Shape {
  const isJson = ['json', 'opaque', 'incremental'].includes(format);
  const leaves = isJson ? JSON_LEAVES : ['v8', 'items'].includes(format) ? V8_LEAVES : PLAIN_LEAVES;
  const leaf = run.deal('leaf', isOpaque ? leaves.slice(0, 1) : leaves);
  const containers = run.several(2, () => run.pick('container', CONTAINERS.slice(0, isJson ? 2 : 4)));
  return (variant, order) =>
    containers.reduce(
      (value, wrap) =>
        wrap(
          order([
            ['value', value],
            ['other', 'fixed'],
          ]),
        ),
      leaf(variant, order),
    );
}
