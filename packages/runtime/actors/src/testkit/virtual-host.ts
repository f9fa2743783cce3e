/**
 * A deterministic host with one node on the calling thread. Its clock moves only when the test advances it, and its
 * randomness comes from a seed.
 *
 * Messages are handled in microtasks, as on other hosts, so `await ref.ask.get()` works without advancing the clock.
 */

import * as util from 'node:util';
import { valueInspector } from '@troupe/codec';
import { actorError } from '../errors.ts';
import { asyncScope } from '../host/async-scope.ts';
import type { Alarm, AsyncScope, Choose, Clock, Host, Logger, LogLevel, Milliseconds, Turns } from '../host/host.ts';
import { uniform } from '../host/uniform.ts';
import { loggerOf } from '../observers/logger.ts';
import { nowhere } from '../system/one-node.ts';

/** A log record captured by a test system. */
export interface LogEntry {
  /** The log level. */
  readonly level: LogLevel;
  /** The structured fields, such as `actor` and `err`. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The log message. */
  readonly text: string | undefined;
}

/** The initial virtual time. It is not 0, because 0 means "no deadline". */
const START: Milliseconds = 1_000_000;
/** 2024-01-01T00:00:00Z, for wall clocks. */
const EPOCH: Milliseconds = 1_704_067_200_000;
/** The most messages that `settle` handles before it gives up. */
const MESSAGES_MAX = 2_000_000;
/**
 * The most event loop rounds that `settle` waits. A sender that awaits `ref.room()` needs one each time it fills a
 * mailbox.
 */
const ROUNDS_MAX = 50_000;
/**
 * The most consecutive timers that may fire without the clock advancing. A zero-delay loop would otherwise never end.
 */
const ZERO_DELAY_STEPS_MAX = 50_000;
/** The most log entries kept. Older entries are dropped. */
const LOGS_MAX = 10_000;

class VirtualAlarm implements Alarm {
  readonly ring: () => void;
  at: Milliseconds = Number.POSITIVE_INFINITY;

  constructor(ring: () => void) {
    this.ring = ring;
  }

  set(at: Milliseconds): void {
    this.at = at;
  }

  clear(): void {
    this.at = Number.POSITIVE_INFINITY;
  }
}

export class VirtualHost implements Host {
  readonly logs: LogEntry[] = [];
  readonly clock: Clock = { now: () => this.time, wall: () => EPOCH + this.time - START };
  readonly turns: Turns = {
    soon: (run) => queueMicrotask(this.turn(run)),
    later: (run) => void this.loop.round().then(this.turn(run)),
  };
  readonly choose: Choose;
  readonly scope: AsyncScope;
  readonly inspector = valueInspector(util);
  readonly log: Logger;
  readonly transport = nowhere;
  readonly witness = (): void => {
    this.messages++;
  };
  private messages = 0;
  private time: Milliseconds = START;
  private readonly alarms: VirtualAlarm[] = [];
  private readonly loop = new EventLoop();
  private turnsWaiting = 0;
  private turnsTaken = 0;
  private zeroDelaySteps = 0;

  constructor(seed: number) {
    this.choose = seeded(seed);
    this.scope = asyncScope();
    this.log = loggerOf((level) => (fields, text) => {
      this.logs.push({ level, fields, text });
      if (this.logs.length > LOGS_MAX) this.logs.shift();
    });
  }

  alarm(ring: () => void): Alarm {
    const alarm = new VirtualAlarm(ring);
    this.alarms.push(alarm);
    return alarm;
  }

  load(url: string): Promise<unknown> {
    return import(url);
  }

  /** The due time of the next timer, or Infinity if there is none. */
  get nextAlarm(): Milliseconds {
    return this.alarms.reduce((least, alarm) => Math.min(least, alarm.at), Number.POSITIVE_INFINITY);
  }

  /** Resolves when no message can be handled without advancing the clock. @throws (rejects) TROUPE_TEST_RESTLESS */
  async settle(): Promise<void> {
    const first = this.messages;
    for (let rounds = 0; rounds < ROUNDS_MAX && this.messages - first < MESSAGES_MAX; rounds++) {
      const before = this.turnsTaken;
      // One round runs all pending microtasks, including those that they queue.
      await this.loop.round();
      if (this.turnsTaken === before && this.turnsWaiting === 0) return;
    }
    throw actorError(
      'TROUPE_TEST_RESTLESS',
      `The system did not become idle after ${this.messages - first} messages. If actors exchange messages forever, make them wait for a timer in between.`,
    );
  }

  /**
   * Advances the clock to the next timer, if it is due by `until`, and then settles.
   *
   * @throws (rejects) TROUPE_TEST_RESTLESS
   */
  async step(until: Milliseconds): Promise<boolean> {
    const at = this.nextAlarm;
    // Even if `until` is infinite, the clock must not advance to Infinity.
    if (at > until || at === Number.POSITIVE_INFINITY) return false;
    this.zeroDelaySteps = at > this.time ? 0 : this.zeroDelaySteps + 1;
    if (this.zeroDelaySteps > ZERO_DELAY_STEPS_MAX) {
      this.zeroDelaySteps = 0;
      throw actorError(
        'TROUPE_TEST_RESTLESS',
        `The virtual clock cannot advance: ${ZERO_DELAY_STEPS_MAX} timers fired in a row without any delay. Use a delay of at least 1 ms in loops that sleep or set timers.`,
      );
    }
    this.time = Math.max(this.time, at);
    for (const alarm of this.alarms) {
      if (alarm.at > at) continue;
      alarm.clear();
      alarm.ring();
    }
    await this.settle();
    return true;
  }

  /** Advances the clock from timer to timer. If `by` is Infinity, it stops at the last timer. */
  async advance(by: Milliseconds): Promise<void> {
    if (typeof by !== 'number' || !(by >= 0))
      throw actorError('TROUPE_OPTION_INVALID', `Expected 0 ms or more to advance by, got ${by}.`);
    const until = this.time + by;
    await this.settle();
    while (await this.step(until));
    // A concurrent call may already have advanced the clock further.
    if (until !== Number.POSITIVE_INFINITY) this.time = Math.max(this.time, until);
  }

  private turn(run: () => void): () => void {
    this.turnsWaiting++;
    return () => {
      this.turnsWaiting--;
      this.turnsTaken++;
      run();
    };
  }
}

/** Waits for one round of the real event loop, without a timer. */
class EventLoop {
  private readonly channel = new MessageChannel();
  private waiting: (() => void)[] = [];

  constructor() {
    this.channel.port1.on('message', () => {
      const waiting = this.waiting;
      this.waiting = [];
      // Keep the process alive only while a caller is waiting.
      this.channel.port1.unref();
      for (const resolve of waiting) resolve();
    });
    this.channel.port1.unref();
    this.channel.port2.unref();
  }

  round(): Promise<void> {
    return new Promise((resolve) => {
      if (this.waiting.push(resolve) > 1) return;
      this.channel.port1.ref();
      this.channel.port2.postMessage(undefined);
    });
  }
}

/** A small seeded generator (mulberry32). */
function seeded(seed: number): Choose {
  let state = seed >>> 0;
  return uniform(() => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return (mixed ^ (mixed >>> 14)) >>> 0;
  });
}
