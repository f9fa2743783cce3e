import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeSnowflake, SNOWFLAKE_DEFAULTS, Snowflake } from './snowflake.ts';
import { decodeUuidV7, UuidV7 } from './uuid-v7.ts';

const { epoch } = SNOWFLAKE_DEFAULTS;
const layouts = fc
  .record({
    timeBits: fc.integer({ min: 30, max: 45 }),
    machineBits: fc.integer({ min: 0, max: 16 }),
    sequenceBits: fc.integer({ min: 0, max: 16 }),
  })
  .filter(({ timeBits, machineBits, sequenceBits }) => timeBits + machineBits + sequenceBits <= 63);

describe('Snowflake ids', () => {
  it('encode their time, machine id and sequence number in any layout', async () => {
    await fc.assert(
      fc.property(layouts, fc.nat(), fc.nat(2 ** 30 - 1), (layout, machineDraw, time) => {
        const machine = machineDraw % 2 ** layout.machineBits;
        const ids = new Snowflake({ ...layout, epoch, machine });
        const made = [ids.take(epoch + time), ids.take(epoch + time)];
        expect(decodeSnowflake(made[0] as bigint, { ...layout, epoch })).toEqual({
          time: epoch + time,
          machine,
          sequence: 0,
        });
        if (layout.sequenceBits === 0) expect(made[1]).toBeUndefined();
        else expect(decodeSnowflake(made[1] as bigint, { ...layout, epoch }).sequence).toBe(1);
      }),
    );
  });

  it('stay distinct when machine id and sequence exceed 53 bits', () => {
    const layout = { timeBits: 2, machineBits: 31, sequenceBits: 30, epoch: 0 };
    const machine = 2 ** 31 - 1;
    const ids = new Snowflake({ ...layout, machine });
    for (const sequence of [0, 1, 2])
      expect(decodeSnowflake(ids.take(1) as bigint, layout)).toEqual({ time: 1, machine, sequence });
  });

  it('strictly increase while the clock stays within backwardMax', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: -10, max: 3 }), { maxLength: 200 }), (jumps) => {
        const ids = new Snowflake({ machine: 3, sequenceBits: 2, backwardMax: 2_000 });
        let now = epoch + 5_000;
        let last = -1n;
        for (const jump of jumps) {
          now += jump;
          const id = ids.take(now);
          if (id === undefined) expect(ids.readyAt).toBeGreaterThanOrEqual(now);
          else expect(id > last).toBe(true);
          last = id ?? last;
        }
      }),
    );
  });

  it('wait for the next millisecond when the sequence is exhausted', () => {
    const ids = new Snowflake({ machine: 0 });
    const now = epoch + 1_000;
    for (let i = 0; i < 4_096; i++) expect(ids.take(now)).toBeDefined();
    expect([ids.take(now), ids.readyAt]).toEqual([undefined, now + 1]);
    expect(decodeSnowflake(ids.take(now + 1) as bigint)).toEqual({ time: now + 1, machine: 0, sequence: 0 });
  });

  it('wait out a small backward clock jump, and throw on a large one', () => {
    const ids = new Snowflake({ machine: 0, backwardMax: 10 });
    const now = epoch + 1_000;
    ids.take(now);
    expect([ids.take(now - 10), ids.readyAt]).toEqual([undefined, now]);
    expect(() => ids.take(now - 11)).toThrow(expect.objectContaining({ code: 'TROUPE_CLOCK_BACKWARD' }));
    expect(ids.take(now)).toBeDefined();
  });

  it('reject out-of-range times and options', () => {
    expect(() => new Snowflake({ machine: 0 }).take(epoch - 1)).toThrow(
      expect.objectContaining({ code: 'TROUPE_CLOCK_RANGE' }),
    );
    expect(() => new Snowflake({ machine: 0 }).take(epoch + 2 ** 41)).toThrow(
      expect.objectContaining({ code: 'TROUPE_CLOCK_RANGE' }),
    );
    for (const none of [Number.NaN, Number.NEGATIVE_INFINITY])
      expect(() => new Snowflake({ machine: 0 }).take(none)).toThrow(
        expect.objectContaining({ code: 'TROUPE_CLOCK_RANGE' }),
      );
    expect(() => new Snowflake({ machine: 1_024 })).toThrow('Expected a machine from 0 to 1023, got 1024');
    expect(() => new Snowflake({ machine: 0, timeBits: 50 })).toThrow('Expected a layout of at most 63 bits');
    expect(() => decodeSnowflake(-1n)).toThrow(expect.objectContaining({ code: 'TROUPE_ID_MALFORMED' }));
    expect(() => decodeSnowflake(5 as never)).toThrow('Expected a bigint of 63 bits, got number 5.');
  });
});

describe('UUIDs of version 7', () => {
  const randomBytes = () => {
    let byte = 0;
    return (bytes: Uint8Array) => {
      for (let i = 0; i < bytes.length; i++) bytes[i] = byte = (byte * 167 + 13) & 0xff;
    };
  };

  it('encode their time and have the standard form', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.nat(65_535), (high, low) => {
        const time = high * 65_536 + low;
        const id = new UuidV7(randomBytes()).take(time);
        expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
        expect(decodeUuidV7(id).time).toBe(time);
      }),
    );
  });

  it('decode the example from RFC 9562', () => {
    expect(decodeUuidV7('017F22E2-79B0-7CC3-98C4-DC0C0C07398F')).toEqual({
      time: 1_645_557_742_000,
      counter: 0xcc3,
      random: 0x18c4dc0c0c07398fn,
    });
  });

  it('increase even when the counter overflows or the clock moves back', () => {
    const ids = new UuidV7(randomBytes());
    let last = '';
    for (let i = 0; i < 10_000; i++) {
      const id = ids.take(1_000_000 - (i % 7));
      if (id <= last) expect.fail(`${id} after ${last}`);
      last = id;
    }
  });

  it('and Snowflake ids reject other values with a short message', () => {
    for (const other of [Object.create(null), { toString: 5 }, 'x'.repeat(1e6), Symbol('x'), 1n << 99_999n, undefined])
      for (const decode of [decodeSnowflake, decodeUuidV7] as ((id: unknown) => unknown)[])
        expect(() => decode(other)).toThrow(
          expect.objectContaining({ code: 'TROUPE_ID_MALFORMED', message: expect.stringMatching(/^.{1,200}$/) }),
        );
  });

  it('reject out-of-range times and malformed strings', () => {
    const ids = new UuidV7(randomBytes());
    expect(() => ids.take(-1)).toThrow(expect.objectContaining({ code: 'TROUPE_CLOCK_RANGE' }));
    expect(() => ids.take(2 ** 48)).toThrow(expect.objectContaining({ code: 'TROUPE_CLOCK_RANGE' }));
    let last = '';
    const takeAll = () => {
      for (let id = ids.take(2 ** 48 - 1); id > last; id = ids.take(2 ** 48 - 1)) last = id;
    };
    // The last millisecond has no successor to overflow into.
    for (let turn = 0; turn < 2; turn++)
      expect(takeAll).toThrow(expect.objectContaining({ code: 'TROUPE_CLOCK_RANGE' }));
    expect(() => decodeUuidV7('017F22E2-79B0-4CC3-98C4-DC0C0C07398F')).toThrow(
      expect.objectContaining({ code: 'TROUPE_ID_MALFORMED' }),
    );
    expect(() => new UuidV7(undefined as never)).toThrow('Expected a function that fills bytes');
  });
});
