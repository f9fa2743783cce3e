import { setImmediate } from 'node:timers/promises';
import { queryObjects } from 'node:v8';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { InputDecoder, InputEncoder } from './input-stream.ts';

/** Encodes the values, and decodes each on the thread that `threadOf` names, `lag` values later. */
function roundTrip(values: readonly unknown[], threadOf: (index: number) => number | undefined, lag: number) {
  const encoder = new InputEncoder();
  const decoders = [0, 1, 2].map(() => new InputDecoder(encoder.memory));
  const pending: (() => void)[] = [];
  const positions: number[] = [];
  for (const [index, value] of values.entries()) {
    const { bytes: lent, moved, announced = 0 } = encoder.encode(value);
    const bytes = Uint8Array.from(lent);
    positions.push(announced);
    pending.push(() => {
      const decoder = decoders[threadOf(index) ?? -1];
      if (decoder !== undefined) expect(decoder.decode(bytes, bytes.length, moved, announced)).toEqual(value);
      encoder.release(announced);
    });
    if (pending.length > lag) pending.shift()!();
  }
  for (const decode of pending) decode();
  return positions;
}

const recordOf = (keys: readonly string[]): object => Object.fromEntries(keys.map((key, index) => [key, index]));

it('lets each thread decode any of the inputs', () => {
  const keys = fc.uniqueArray(
    fc.nat(30).map((n) => `key${n}`),
    { maxLength: 4 },
  );
  const value = fc.tuple(keys, fc.nat(4)).map(([keys, form]) => {
    const record = recordOf(keys);
    // Repeated objects and values that outgrow the buffer are encoded twice.
    return [
      record,
      [record, record],
      Array.from({ length: 20 }, () => recordOf(keys)),
      [recordOf(keys), record, 'x'.repeat(20_000)],
      7,
    ][form];
  });
  const inputs = fc.array(fc.tuple(value, fc.option(fc.nat(2), { nil: undefined })), { maxLength: 100, size: 'max' });
  const property = fc.property(inputs, fc.nat(20), (inputs, lag) => {
    roundTrip(
      inputs.map(([value]) => value),
      (index) => inputs[index]![1],
      lag,
    );
  });
  fc.assert(property, { numRuns: 30 });
});

it('starts a new stream when ever new keys have filled the log', () => {
  const values = Array.from({ length: 1_500 }, (_, index) =>
    recordOf(Array.from({ length: 50 }, (_, n) => `key${Math.floor(index / 3)}-${n}`.padEnd(24, '.'))),
  );
  const positions = roundTrip(values, (index) => (index % 700 === 0 ? 2 : index % 2), 5);
  const firstAlone = positions.indexOf(0);
  expect(firstAlone).toBeGreaterThan(0);
  expect(positions.slice(firstAlone).some((position) => position > 0)).toBe(true);
});

it('encodes an input whose getter submits another task, and goes on after a rejected input', () => {
  const encoder = new InputEncoder();
  const decoder = new InputDecoder(encoder.memory);
  const echo = (value: unknown): unknown => {
    const { bytes, moved, announced = 0 } = encoder.encode(value);
    return decoder.decode(bytes, bytes.length, moved, announced);
  };
  for (let round = 0; round < 40; round++) {
    expect(() => echo([{ a: 1, b: 2 }, () => {}])).toThrow(expect.objectContaining({ code: 'TROUPE_VALUE_REFUSED' }));
    const nested = {
      a: round,
      get b() {
        return echo({ c: round });
      },
    };
    expect(echo(nested)).toEqual({ a: round, b: { c: round } });
  }
});

it('does not keep the shared memory of an input alive', async () => {
  const encoder = new InputEncoder();
  const encodeShared = (): WeakRef<object> => {
    const memory = new SharedArrayBuffer(8);
    expect(encoder.encode({ memory }).moved).toHaveLength(1);
    return new WeakRef(memory);
  };
  const memory = encodeShared();
  await setImmediate();
  // This runs a full garbage collection.
  queryObjects(InputEncoder, { format: 'count' });
  expect(memory.deref()).toBeUndefined();
  expect(encoder.encode(1).moved).toEqual([]);
});
