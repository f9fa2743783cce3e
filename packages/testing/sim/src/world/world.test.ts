import { TimeHeap } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { type Chooser, defaultChooser } from '../choices/chooser.ts';
import { RandomChooser } from '../choices/random-chooser.ts';
import type { EventDescription } from '../trace.ts';
import { WorldEvent } from './event-queue.ts';
import { World } from './world.ts';

class Note extends WorldEvent {
  readonly origin: 'node' | 'client';
  readonly #name: string;
  readonly #act: () => void;

  constructor(name: string, act: () => void, origin: 'node' | 'client' = 'node') {
    super();
    this.#name = name;
    this.#act = act;
    this.origin = origin;
  }

  override get mayBeLate(): boolean {
    return true;
  }

  label(): string {
    return this.#name;
  }

  describe(): EventDescription {
    return { node: undefined, kind: 'other', text: this.#name };
  }

  happen(): void {
    this.#act();
  }
}

const leavesOut: Chooser = { choose: () => 0, begin: ({ mustHappen }) => mustHappen === true };

describe('the event queue', () => {
  it('matches a stable sort by time under interleaved adds and takes', () => {
    for (let seed = 0; seed < 200; seed++) {
      const chooser = new RandomChooser(seed);
      const queue = new TimeHeap<WorldEvent>();
      const naive: WorldEvent[] = [];
      for (let i = 0; i < 100; i++) {
        if (chooser.choose('take', 3) === 0) {
          naive.sort((a, b) => a.at - b.at);
          expect(queue.first).toBe(naive[0]);
          expect(queue.take()).toBe(naive.shift());
        } else {
          const event = new Note(String(i), () => {});
          queue.add(chooser.choose('at', 8), event);
          naive.push(event);
        }
      }
      naive.sort((a, b) => a.at - b.at);
      for (const event of naive) expect(queue.take()).toBe(event);
      expect(queue.first).toBeUndefined();
    }
  });
});

describe('a world', () => {
  const log: string[] = [];
  const note = (name: string, origin?: 'node' | 'client') => new Note(name, () => log.push(name), origin);

  it('runs due events by time and then by scheduling order, except cancelled ones', () => {
    log.length = 0;
    const world = new World(defaultChooser);
    const cancelled = note('cancelled');
    world.at(5, note('b'));
    world.at(3, note('a'));
    world.at(5, cancelled);
    world.at(5, note('c'));
    world.at(9, note('later'));
    cancelled.isCancelled = true;
    while (world.step(5));
    expect(log).toEqual(['a', 'b', 'c']);
    expect([world.now, world.events]).toEqual([5, 3]);
    expect([world.step(8), world.step(9)]).toEqual([false, true]);
  });

  it('never schedules an event in the past', () => {
    const world = new World(defaultChooser);
    world.at(5, new Note('a', () => world.at(2, note('b'))));
    while (world.step(10));
    expect(world.now).toBe(5);
  });

  it('postpones a skipped node event as long as the model allows, then forces it', () => {
    log.length = 0;
    const world = new World(leavesOut);
    world.lateUntil = 50;
    world.at(5, note('node'));
    world.at(5, note('client', 'client'));
    world.at(60, note('after'));
    while (world.step(49));
    expect(log).toEqual([]);
    while (world.step(100));
    expect(log).toEqual(['node', 'after']);
    expect(world.now).toBe(60);
  });

  it('never runs a skipped event if delays are unbounded', () => {
    log.length = 0;
    const world = new World(leavesOut);
    world.lateUntil = Number.POSITIVE_INFINITY;
    world.at(5, note('node'));
    while (world.step(1e9));
    expect([log, world.events]).toEqual([[], 0]);
  });

  it('names the event that stalls virtual time', () => {
    const world = new World(defaultChooser);
    const again = () => world.at(world.now, new Note('n1 timeout tick', again));
    world.at(3, new Note('first', again));
    expect(() => {
      while (world.step(10));
    }).toThrow(
      expect.objectContaining({
        code: 'TROUPE_SIM_ZENO',
        message: expect.stringContaining(
          "at tick 3 after more than 1000000 events. The next event is 'n1 timeout tick'",
        ) as unknown,
      }) as Error,
    );
  });

  it('hashes the sequence of events and choices', () => {
    const hash = (chooser: Chooser, times: number[]) => {
      const world = new World(chooser);
      for (const at of times) world.at(at, new Note('x', () => world.choose('y', 100)));
      while (world.step(100));
      return world.hash;
    };
    expect(hash(defaultChooser, [1, 2])).toBe(hash(defaultChooser, [1, 2]));
    expect(hash(defaultChooser, [1, 2])).not.toBe(hash(defaultChooser, [1, 3]));
    expect(hash(defaultChooser, [1, 2])).not.toBe(hash(new RandomChooser(1), [1, 2]));
  });
});
