/**
 * Runs a test suite on every host, since actors must behave the same on all of them.
 *
 * A stage is the system of one suite, with two nodes for placing actors and a journal that actors write to. When the
 * suite ends, the system must be idle, with every message accounted for and nothing leaked.
 */

import { loggerOf } from '@troupe/actors';
import { type AnyRef, type CreateOptions, createSystem, type RefOf, type System, type SystemEvent } from 'troupe';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, vi } from 'vitest';
import { Journal } from './fixtures/journal.ts';

interface TestHost {
  readonly name: string;
  readonly nodes: NonNullable<CreateOptions['nodes']>;
  /** The names of two nodes. They are equal if the host has only one. */
  readonly places: readonly [string, string];
}

const HOSTS: readonly TestHost[] = [
  { name: 'inline', nodes: 'inline', places: ['main', 'main'] },
  // Disable the watchdog. No node hangs here, and a busy one on a loaded machine could be mistaken for hung.
  { name: 'threads', nodes: ['n1', 'n2'].map((name) => ({ name, hangTimeout: false as const })), places: ['n1', 'n2'] },
];

export interface Stage {
  readonly system: System;
  /** Two different nodes, if the host has more than one. */
  readonly here: string;
  readonly there: string;
  readonly isThreaded: boolean;
  /** A journal on the main thread. It is empty at the start of each test. */
  readonly journal: RefOf<typeof Journal>;
  /** The system events since the test began. */
  readonly events: SystemEvent[];
  /** The warnings logged since the test began. */
  readonly warnings: (string | undefined)[];
  /** Waits until the journal has this many lines, and returns them. */
  lines(count: number): Promise<string[]>;
  /** Waits until the condition holds. */
  until(holds: () => unknown): Promise<void>;
  /** A counter, summed over all nodes. */
  count(counter: keyof ReturnType<Counts>): number;
}
type Counts = () => NonNullable<ReturnType<ReturnType<System['counters']>['get']>>;

/** A logger that discards everything, because the suites make hundreds of actors fail. */
export const SILENT = loggerOf(() => () => {});

/** Runs the suite on every host. The fields of `stage` are set by the time its tests run. */
export function onEveryHost(title: string, options: CreateOptions, suite: (stage: Stage) => void): void {
  describe.each(HOSTS)(`${title}, $name`, (host) => {
    const stage = {
      here: host.places[0],
      there: host.places[1],
      isThreaded: host.nodes !== 'inline',
      events: [] as SystemEvent[],
      warnings: [] as (string | undefined)[],
    } as { -readonly [K in keyof Stage]: Stage[K] };
    stage.until = (holds) => vi.waitFor(async () => expect(await holds()).toBeTruthy(), WAIT);
    stage.lines = async (count) => {
      await vi.waitFor(
        async () => expect((await stage.journal.ask.lines()).length).toBeGreaterThanOrEqual(count),
        WAIT,
      );
      return stage.journal.ask.lines();
    };
    stage.count = (counter) => [...stage.system.counters().values()].reduce((sum, node) => sum + node[counter], 0);
    beforeAll(async () => {
      const logger = { ...SILENT, warn: (_fields: unknown, text?: string) => void stage.warnings.push(text) };
      stage.system = await createSystem({
        logger,
        handleSigterm: false,
        ...options,
        nodes: host.nodes,
      });
      stage.journal = await stage.system.spawn(Journal, undefined, { node: 'main' });
      stage.system.onEvent((event) => stage.events.push(event));
    });
    beforeEach(() => {
      stage.events.length = 0;
      stage.warnings.length = 0;
    });
    afterEach(async () => {
      await stage.journal.ask.clear();
    });
    afterAll(async () => {
      await expectQuiet(stage);
      await stage.system[Symbol.asyncDispose]();
    });
    suite(stage);
  });
}

/** Stops an actor that cannot handle its queued tells. */
export async function discard(system: System, ref: AnyRef): Promise<void> {
  await expect(system.stop(ref)).rejects.toMatchObject({ code: 'TROUPE_MESSAGES_DISCARDED' });
}

/** Spawn options for an actor that a test stops while it is stuck. */
export const BRIEF = { shutdown: 100 } as const;

/** The timeout for expected events. It is generous, because the machine may be loaded. */
const WAIT = { timeout: 120_000, interval: 5 };

/** Checks that every message that entered a mailbox has left it, on every node. */
async function expectQuiet(stage: Stage): Promise<void> {
  await vi.waitFor(() => {
    for (const [node, { enqueued, ended, signals, stashed }] of stage.system.counters())
      expect({ node, open: enqueued - ended, signals, stashed }).toEqual({ node, open: 0, signals: 0, stashed: 0 });
  }, WAIT);
}
