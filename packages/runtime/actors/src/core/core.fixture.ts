/** Cores for tests, defined as actors. They are in their own module so that other threads can import them. */

import {
  assert,
  assertOption,
  type Core,
  isTroupeError,
  type NodeId,
  type RequestId,
  type Shape,
  TroupeError,
  ticks,
} from '@troupe/protocol';
import { type Chatter, chatter } from '@troupe/protocol/testing';
import { defineActor } from '../api/definition.ts';
import { Refusal } from '../errors.ts';
import type { CoreStorage } from './core-storage.ts';
import { defineCore } from './define-core.ts';

/** These tests never make the core send a request to a lower layer, so it can stand alone. */
type Standing = Omit<Chatter, 'LowerRequest'> & { LowerRequest: never };
const standing = (name: string) => chatter(name) as unknown as Core<Standing>;

/** Uses every effect. Each command returns the number of commands applied so far. */
export const ChatterNode = defineCore(import.meta, 'ChatterNode', standing('c'), {
  tickMilliseconds: 10,
  machine: {
    create: () => ({ applied: 0 }),
    apply: (machine: { applied: number }) => ++machine.applied,
  },
});

export const MachinelessNode = defineCore(import.meta, 'MachinelessNode', standing('m'));

/** Called on each of the 100 steps that a command of `LongNode` takes. */
export const long = { step: (): void => {} };
export const LongNode = defineCore(import.meta, 'LongNode', standing('w'), {
  machine: {
    create: () => ({}),
    apply: () => 0,
    *applyInTurns() {
      for (let step = 0; step < 100; step++) {
        long.step();
        yield;
      }
      return 0;
    },
  },
});

/** Counts the appends of a storage that rejects every second batch. */
export const refusing = { appended: 0 };
const refusingStorage: CoreStorage<Standing> = {
  lifetime: 'disk',
  load: () => undefined,
  append: async () => {
    if (refusing.appended++ % 2 === 0) throw new Error('disk full');
  },
};
export const UnluckyNode = defineCore(import.meta, 'UnluckyNode', standing('u'), {
  storage: () => refusingStorage,
  machine: { create: () => ({}), apply: () => 0 },
});

/** Starts without waiting for missing members. */
export const LonelyNode = defineCore(import.meta, 'LonelyNode', standing('l'), {
  startsAlone: true,
  machine: { create: () => ({}), apply: () => 0 },
});

/** A storage whose `load` fails because it belongs to another member. */
const foreignStorage: CoreStorage<Standing> = {
  lifetime: 'disk',
  load: () => {
    throw new TroupeError('TROUPE_FOREIGN_FOR_TEST', 'Expected a store of one’s own, got another.', {
      data: { of: 'b' },
    });
  },
  append: async () => {},
};
export const ForeignNode = defineCore(import.meta, 'ForeignNode', standing('f'), { storage: () => foreignStorage });

export type Bell = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[]; readonly pause: number };
  Durable: number;
  State: { readonly pause: number; readonly waiting: RequestId[]; incarnation: number; now: number };
  Message: 'ring';
  Timer: 'ring';
  Token: 'started';
  Record: number;
  Request: 'wait' | 'ring' | 'fail' | 'function' | 'stranger' | 'spoil' | 'refuse';
  Reply: { readonly rung: number } | (() => void);
  Indication: { readonly restarted: boolean; readonly incarnation: number };
}>;

/** Replies to all pending asks when its timer fires. */
export const bell: Core<Bell> = {
  name: 'bell',
  init({ pause }, durable = 0) {
    assertOption(pause >= 1, 'pause from 1 up', pause);
    return { pause, waiting: [], incarnation: durable, now: 0 };
  },
  fold: (durable = 0, record) => durable + record,
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        out.persist('started', 1);
        out.indicate({ restarted: event.restarted, incarnation: state.incarnation });
        break;
      case 'request':
        if (event.id !== null) state.waiting.push(event.id);
        if (event.request === 'ring') out.setTimer('ring', ticks(state.pause));
        if (event.request === 'function' && event.id !== null) out.reply(event.id, () => {});
        if (event.request === 'stranger') out.send('nobody' as NodeId, 'ring');
        if (event.request === 'spoil') Object.assign(state, { spoiled: () => {} });
        if (event.request === 'refuse') throw new Refusal('No.');
        assert(event.request !== 'fail', 'no order to fail');
        break;
      case 'message':
        if (event.message !== 'ring') out.ignore('no ring');
        break;
      case 'timeout':
        state.now = event.now;
        for (const id of state.waiting.splice(0)) out.reply(id, { rung: event.now });
        break;
      case 'persisted':
      case 'persist-failed':
        break;
    }
  },
};

export const BellNode = defineCore(import.meta, 'BellNode', bell, { tickMilliseconds: 5 });

/** Calling `take` makes the pending append fail permanently, as if another process had taken the storage. */
export const taken = { take: (): void => {}, closed: 0 };
const takenStorage = (): CoreStorage<Bell> => {
  const failure = new TroupeError('TROUPE_TAKEN_FOR_TEST', 'Expected a store of one’s own, got one that was taken.');
  return {
    lifetime: 'disk',
    load: () => undefined,
    append: () =>
      new Promise((_, reject) => {
        taken.take = () => reject(failure);
      }),
    isFinal: (reason) => reason === failure,
    close: () => {
      taken.closed++;
    },
  };
};
export const TakenNode = defineCore(import.meta, 'TakenNode', bell, { storage: takenStorage });

/** Makes `load` fail as in use for the next `times` calls, or as full while `isFull` is set. */
export const used = { times: 0, isFull: false };
const usedStorage = (): CoreStorage<Bell> => ({
  lifetime: 'disk',
  load() {
    if (used.isFull) throw new TroupeError('TROUPE_FULL_FOR_TEST', 'Expected room, got a full disk.');
    if (used.times-- > 0)
      throw new TroupeError('TROUPE_USED_FOR_TEST', 'Expected a free store, got one in use.', { data: { by: 'b' } });
    return undefined;
  },
  isInUse: (reason) => isTroupeError(reason, 'TROUPE_USED_FOR_TEST'),
  isFull: (reason) => isTroupeError(reason, 'TROUPE_FULL_FOR_TEST'),
  append: async () => {},
});
export const UsedNode = defineCore(import.meta, 'UsedNode', bell, { storage: usedStorage });

/** Records the indications that it receives. */
export const Listener = defineActor(import.meta, 'Listener', {
  init: () => ({ told: [] as string[] }),
  on: {
    indication(state, told: { readonly node: NodeId; readonly indication: unknown }) {
      state.told.push(`${told.node} ${JSON.stringify(told.indication)}`);
    },
    all: (state) => state.told,
  },
});
