/** A producer that awaits `room()` is held back by the slowest entity that its tells reach. Time is virtual. */

import { defineActor } from 'troupe';
import { defineEntity } from 'troupe/entity';
import { expect, it } from 'vitest';
import { start, watch } from './fixtures/kit.ts';

const COUNT = 40_000;
const STALL = 20_000;

const Sink = defineEntity(import.meta, 'Sink', {
  init: () => ({ taken: 0, isInOrder: true }),
  durable: false,
  on: {
    stall: (_state, _none: undefined, ctx) => ctx.sleep(STALL),
    put(state, number: number) {
      state.isInOrder &&= number === state.taken++;
    },
    result: (state) => ({ ...state }),
  },
});

const Forwarder = defineEntity(import.meta, 'Forwarder', {
  init: () => ({}),
  durable: false,
  on: { put: (_state, number: number, ctx) => ctx.tell(Sink, 's').put(number) },
});

const Outer = defineEntity(import.meta, 'Outer', {
  init: () => ({}),
  durable: false,
  on: { put: (_state, number: number, ctx) => ctx.tell(Forwarder, 'f').put(number) },
});

const TYPES = { Forwarder, Outer };

const Producer = defineActor(import.meta, 'Producer', {
  init: () => ({}),
  on: {
    async produce(_state, _none: undefined, ctx) {
      const ref = ctx.entity(Forwarder, 'f');
      for (let n = 0; n < COUNT; n++) {
        if (n % 500 === 0) await ctx.sleep(10);
        await ref.room();
        ref.tell.put(n);
      }
    },
  },
});

async function stalled() {
  const kit = await start([Sink, Forwarder, Outer]);
  const sink = kit.system.entity(Sink, 's');
  await sink.ask.result();
  sink.tell.stall();
  const result = async () => {
    await kit.system.advance(2 * STALL);
    return kit.after(1, sink.ask.result());
  };
  return { ...kit, result };
}

it.each(['Forwarder', 'Outer'] as const)('room() on %s waits for the tells that it has forwarded', async (type) => {
  const { system, result } = await stalled();
  const ref = system.entity(TYPES[type], 'f');
  let told = 0;
  const tell = () => ref.tell.put(told++);
  let room: { outcome: unknown };
  do {
    for (let n = 0; n < 500; n++) tell();
    await system.advance(10);
    room = watch(ref.room());
    await system.advance(10);
  } while (room.outcome !== 'pending' && told < COUNT);
  expect(told).toBeLessThan(16_384);
  // A tell that does not wait is still accepted.
  tell();
  expect(await result()).toEqual({ taken: told, isInOrder: true });
  expect(room.outcome).toBeUndefined();
});

it('an actor waits in room() too, and then sends the rest', async () => {
  const { system, result } = await stalled();
  const producer = await system.spawn(Producer);
  const producing = watch(producer.ask.produce(undefined, { timeout: 600_000 }));
  await system.advance(STALL / 2);
  expect(producing.outcome).toBe('pending');
  expect(await result()).toEqual({ taken: COUNT, isInOrder: true });
  expect(producing.outcome).toBeUndefined();
});
