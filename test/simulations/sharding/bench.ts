/** Gives one component the parts of a kernel that it uses, with a clock that only its model advances. */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { System } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { ProcessWorld } from '@troupe/sim';

export interface Observed {
  /** The first result that a model did not predict. */
  mismatch: string | undefined;
}

type World = ProcessWorld<{ a: System }, Observed>;

interface Timer {
  readonly at: number;
  readonly run: () => void;
}

const ignore = (): void => {};

export class Bench {
  now = 1_000_000;
  readonly timers = new Set<Timer>();
  readonly system: System;
  readonly #world: World;
  readonly #history: string[] = [];

  constructor(world: World, system: System) {
    this.#world = world;
    this.system = system;
  }

  pick<const T>(label: string, values: readonly T[]): T {
    return this.#world.pick(label, values);
  }

  oneIn(odds: number, label: string): boolean {
    return this.#world.choose(label, odds) === odds - 1;
  }

  someOf<const T>(label: string, values: readonly T[], odds = 2): T[] {
    return values.filter(() => this.oneIn(odds, label));
  }

  expect(subject: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    const [found, predicted] = [actual, expected].map((value) =>
      inspect(value, { depth: 4, breakLength: Infinity, compact: true }),
    );
    this.#world.observed.mismatch ??= `${subject}, after ${this.#history.slice(-8).join(', ')}\n  is ${found}\n not ${predicted}`;
  }

  /** Performs random operations, and calls `verify` after each. */
  async perform(
    count: number,
    operations: Readonly<Record<string, () => unknown>>,
    verify: () => unknown,
  ): Promise<void> {
    const all = Object.entries(operations);
    for (let step = 0; step < count; step++) {
      const [label, operation] = this.pick('operation', all);
      this.#history.push(label);
      await operation();
      await this.advance(0);
      await verify();
      this.#world.completed();
    }
  }

  after(delay: number, run: () => void): Timer {
    const timer = { at: this.now + delay, run };
    this.timers.add(timer);
    return timer;
  }

  sleep(delay: number): Promise<void> {
    return new Promise((resolve) => this.after(delay, resolve));
  }

  /** Runs the timers that become due. The promises of each settle before the next one runs. */
  async advance(ticks: number): Promise<void> {
    const end = this.now + ticks;
    for (;;) {
      await this.#world.sleep(1);
      const [next] = [...this.timers].sort((a, b) => a.at - b.at);
      if (next === undefined || next.at > end) break;
      this.timers.delete(next);
      this.now = Math.max(this.now, next.at);
      next.run();
    }
    this.now = end;
  }

  /** @param parts What the component uses besides time. `call` answers its control messages. */
  kernel(
    parts: {
      nodes?: object;
      transport?: object;
      call?(node: number, message: never): unknown;
      isUp?(node: number): boolean;
    } = {},
  ): BareKernel {
    const { transport, call, ...rest } = parts;
    const now = (): number => this.now;
    const used = new Map<unknown, object>();
    const kernel = {
      ...rest,
      index: 0,
      timers: { now, after: this.after.bind(this), cancel: (timer: Timer) => this.timers.delete(timer) },
      host: {
        transport,
        clock: { wall: now },
        log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
        turns: { later: (run: () => void) => this.after(0, run) },
      },
      control: { channel: () => ({ call }), nodeDown: (node: number) => new Error(`Node ${node} is down.`) },
      current: { as: (_actor: unknown, run: () => unknown) => run(), outside: (run: unknown) => run },
      events: { listen: ignore },
      use: (Part: new () => object) => used.get(Part) ?? used.set(Part, new Part()).get(Part),
    };
    return kernel as unknown as BareKernel;
  }
}
