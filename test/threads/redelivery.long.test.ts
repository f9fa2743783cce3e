/** Tests redelivery after a node restart. Handled messages are logged to a file, which survives the crash. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Counters, move, type NodeOptions } from 'troupe';
import { beforeEach, describe, expect, it } from 'vitest';
import { Knot, type KnotRef } from '../actors/fixtures/knot.ts';
import { testDirectory } from '../directories.ts';
import { withLeftovers } from '../leftovers.ts';
import { until } from '../until.ts';
import { Counter, Journal, Writer } from './fixtures/journal.ts';
import { type Running, running, settled } from './running.ts';

let folder: string;
let file: string;
beforeEach(() => {
  folder = testDirectory();
  file = join(folder, 'journal');
  writeFileSync(file, '');
});

const lines = (): string[] => readFileSync(file, 'utf8').split('\n').slice(0, -1);
const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from + 1 }, (_, i) => String(from + i));

async function start(redeliver: NonNullable<NodeOptions['redeliver']>, options: Partial<NodeOptions> = {}) {
  const run = await running({ nodes: [{ name: 'n1', redeliver, restarts: 10, ...options }, { name: 'n2' }] });
  const journal = await run.system.spawn(Journal, file, {
    node: 'n1',
    name: 'journal',
    restart: 'permanent',
    shutdown: 50,
  });
  return { run, journal };
}

const sum = (run: Running, name: keyof Counters): number =>
  [...run.system.counters().values()].reduce((total, counters) => total + counters[name], 0);

describe('with redeliver: none', () => {
  it('the restarted node gets no messages again, and all are counted as lost', async () => {
    const { run, journal } = await start('none');
    await using _ = run;
    const up = run.event('node-up');
    for (let n = 1; n <= 5; n++) journal.tell.note({ n });
    journal.tell.exit('exit');
    for (let n = 6; n <= 10; n++) journal.tell.note({ n });
    await up;
    await until(async () => (await settled(journal.ask.ping())) === 'pong');
    expect(lines()).toEqual([...numbers(1, 5), 'exit']);
    expect(sum(run, 'deadLostWithNode')).toBe(6);
  });
});

describe('with redeliver: unbegun', () => {
  it('the restarted node gets exactly the messages whose handler had not started, once and in order', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    const up = run.event('node-up');
    for (let n = 1; n <= 500; n++) journal.tell.note({ n });
    journal.tell.exit('exit');
    for (let n = 501; n <= 1_000; n++) journal.tell.note({ n });
    await up;
    for (let n = 1_001; n <= 1_010; n++) journal.tell.note({ n });
    await until(() => lines().length >= 1_011);
    expect(lines()).toEqual([...numbers(1, 500), 'exit', ...numbers(501, 1_010)]);
    expect(sum(run, 'deadLostWithNode')).toBe(1);
    await until(async () => (await settled(journal.ask.ping())) === 'pong');
    expect(lines()).toHaveLength(1_011);
  });

  it('the restarted node can decode known shapes, however large the messages that announced them', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    const up = run.event('node-up');
    for (let n = 1; n <= 20; n++) journal.tell.note({ n, padding: 'x'.repeat(300_000) });
    await until(() => lines().length === 20);
    await run.system.kill('n1');
    await up;
    for (let n = 21; n <= 26; n++) journal.tell.note({ n, padding: 'x' });
    expect(await journal.ask.ping()).toBe('pong');
    expect(lines().slice(20)).toEqual(numbers(21, 26).map((n) => `${n}:1`));
    expect(sum(run, 'deadMalformed')).toBe(0);
  });

  it('a message that transfers a buffer is lost with the node, and counted', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    const up = run.event('node-up');
    journal.tell.exit('exit');
    journal.tell.note({ n: 1, padding: move(new ArrayBuffer(8)) });
    journal.tell.note({ n: 2, padding: new ArrayBuffer(100_000) });
    await up;
    await until(() => lines().length === 2);
    expect(lines()).toEqual(['exit', '2:100000']);
    expect(sum(run, 'deadLostWithNode')).toBe(2);
    expect(sum(run, 'deadMalformed')).toBe(0);
    expect(sum(run, 'framesRefused')).toBe(0);
  });

  it('tells sent during the restart are kept, and asks fail', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    journal.tell.note({ n: 1 });
    await until(() => lines().length === 1);
    await run.system.kill('n1');
    // Ask immediately, because the node may be up again by the next turn.
    const asked = settled(journal.ask.ping());
    for (let n = 2; n <= 20; n++) journal.tell.note({ n });
    const other = await run.system.spawn(Journal, join(folder, 'other'), { node: 'main' });
    expect(await other.ask.ping()).toBe('pong');
    expect(await asked).toBe('TROUPE_NODE_DOWN');
    await until(() => lines().length >= 20);
    expect(lines()).toEqual(numbers(1, 20));
    expect(sum(run, 'deadNodeDown')).toBe(0);
  });

  it('an ask in flight fails, and is not handled after its caller has seen the failure', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    const up = run.event('node-up');
    journal.tell.sleep(60_000);
    await until(() => run.system.counters().get('n1')?.begun === 1);
    const asks = [1, 2, 3].map((n) => settled(journal.ask.note({ n })));
    await run.system.kill('n1');
    expect(await Promise.all(asks)).toEqual(Array(3).fill('TROUPE_NODE_DOWN'));
    await up;
    await until(async () => (await settled(journal.ask.ping())) === 'pong');
    expect(lines()).toEqual([]);
  });

  it('out-of-band frames are redelivered too', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    journal.tell.sleep(100);
    journal.tell.exit('exit');
    const padding = 'x'.repeat(300_000);
    for (let n = 1; n <= 4; n++) journal.tell.note({ n, padding });
    await until(() => lines().length >= 5);
    expect(lines()).toEqual(['exit', '1:300000', '2:300000', '3:300000', '4:300000']);
  });

  it('a message that waited in the backlog of a full ring is not lost', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    journal.tell.exit('exit');
    const padding = 'x'.repeat(1_000);
    let n = 0;
    while (n < 1_000) {
      await journal.room().catch(() => {});
      try {
        while (n < 1_000) {
          journal.tell.note({ n: n + 1, padding });
          n++;
        }
      } catch (error) {
        expect(error).toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
        await new Promise((resolve) => setTimeout(resolve, 5));
      }
    }
    await until(() => lines().length >= 1_001);
    expect(lines()).toEqual(['exit', ...numbers(1, 1_000).map((line) => `${line}:1000`)]);
  });

  it('the first messages that a node sends during the restart arrive, even if the sender dies too', async () => {
    const { run, journal } = await start('unbegun', { backoff: { min: 1_000, factor: 1, jitter: 0 } });
    await using _ = run;
    const writer = await run.system.spawn(Writer, journal, { node: 'n2', restart: 'permanent' });
    // The first restart is immediate. A start that is killed before it completes is retried after one second.
    await run.system.kill('n1');
    await until(async () => {
      await run.system.kill('n1');
      return run.events.some((event) => event.type === 'node-down' && event.delay > 0);
    });
    await writer.ask.write({ from: 1, to: 100 });
    const gone = run.event('node-down', ({ node }) => node === 'n2');
    await run.system.kill('n2');
    expect((await gone).lost).toBe(0);
    await until(() => lines().length >= 100);
    expect(lines()).toEqual(numbers(1, 100));
  });

  it('the unpublished messages of a dead sender are counted as lost once, whichever incarnation reads its ring', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    const writer = await run.system.spawn(Writer, journal, { node: 'n2', restart: 'permanent' });
    journal.tell.sleep(60_000);
    await until(() => run.system.counters().get('n1')?.begun === 1);
    await writer.ask.write({ from: 1, to: 5 });
    writer.tell.writeAndExit({ from: 6, to: 8 });
    // The three notes, and the message that crashed their node.
    await until(() => sum(run, 'deadLostWithNode') === 4);
    await run.system.kill('n1');
    await until(() => lines().length >= 5);
    expect(lines()).toEqual(numbers(1, 5));
    // The sleep message had begun, so it is lost too.
    expect(sum(run, 'deadLostWithNode')).toBe(5);
  });

  it('messages survive several restarts', async () => {
    const { run, journal } = await start('unbegun');
    await using _ = run;
    const expected: string[] = [];
    for (let n = 1; n <= 60; n++) {
      journal.tell.note({ n });
      expected.push(`${n}`);
      if (n % 20 !== 0) continue;
      journal.tell.exit(`exit ${n}`);
      expected.push(`exit ${n}`);
    }
    await until(() => lines().length >= expected.length);
    expect(lines()).toEqual(expected);
    await until(() => sum(run, 'deadLostWithNode') >= 3);
    expect(sum(run, 'deadLostWithNode')).toBe(3);
  });
});

describe('with redeliver: begun', () => {
  it('a message that crashes its node twice is quarantined, and the others are handled', async () => {
    const { run, journal } = await start('begun');
    await using _ = run;
    for (let n = 1; n <= 5; n++) journal.tell.note({ n });
    journal.tell.exit('exit');
    for (let n = 6; n <= 10; n++) journal.tell.note({ n });
    await until(() => lines().length >= 12);
    expect(lines()).toEqual([...numbers(1, 5), 'exit', 'exit', ...numbers(6, 10)]);
    expect(sum(run, 'deadQuarantined')).toBe(1);
    expect(sum(run, 'deadLostWithNode')).toBe(0);
    expect(run.events.filter(({ type }) => type === 'node-down')).toHaveLength(2);
  });

  it.each(['exit', 'exitLater'] as const)(
    'the running handler is blamed for a crash or, if none was running, those that were awaiting: %s',
    async (exit) => {
      const { run, journal } = await start('begun');
      await using _ = run;
      const other = await run.system.spawn(Journal, file, { node: 'n1', restart: 'permanent', shutdown: 50 });
      withLeftovers(run.system);
      other.tell.noteAndWait({ n: 1 });
      await until(() => lines().length === 1);
      journal.tell[exit]('exit');
      journal.tell.note({ n: 2 });
      await until(() => lines().includes('2'));
      const isBlamed = exit === 'exitLater';
      if (!isBlamed) await until(() => lines().filter((line) => line === '1').length === 3);
      expect(lines().filter((line) => line === 'exit')).toHaveLength(2);
      expect(sum(run, 'deadQuarantined')).toBe(isBlamed ? 2 : 1);
    },
  );

  it.each(['noteAndWait', 'noteAndPutAside'] as const)(
    'no message is blamed when the program kills the node: %s',
    async (note) => {
      const { run, journal } = await start('begun');
      await using _ = run;
      const other = await run.system.spawn(Journal, file, { node: 'n1', restart: 'permanent', shutdown: 50 });
      journal.tell[note]({ n: 1 });
      for (let life = 1; life <= 4; life++) {
        await until(() => lines().length === life);
        // Another actor answers only after the handler has logged its note and yielded.
        await until(async () => (await settled(other.ask.ping())) === 'pong');
        const up = run.event('node-up');
        await run.system.kill('n1');
        await up;
      }
      await until(() => lines().length === 5);
      withLeftovers(run.system);
      expect(sum(run, 'deadQuarantined')).toBe(0);
    },
  );

  it('a message whose handler had started but not finished is handled again', async () => {
    const { run, journal } = await start('begun');
    await using _ = run;
    withLeftovers(run.system);
    journal.tell.noteAndWait({ n: 1 });
    journal.tell.note({ n: 2 });
    await until(() => lines().length === 1);
    const up = run.event('node-up');
    await run.system.kill('n1');
    await up;
    await until(() => lines().length === 2);
    expect(lines()).toEqual(['1', '1']);
  });

  it('stashed messages do not block later ones, however many there are', async () => {
    const { run } = await start('begun');
    await using _ = run;
    const counter = await run.system.spawn(Counter, undefined, { node: 'n1' });
    withLeftovers(run.system);
    counter.tell.stashAll();
    const padding = 'x'.repeat(500);
    for (let n = 1; n <= 2_000; n++) {
      counter.tell.add(padding as never);
      // This ask is behind the stashed messages.
      if (n % 100 === 0) expect(await counter.ask.get()).toBe(0);
    }
  });
});

describe('with redelivery, actors that wait for each other and mailboxes larger than a ring', () => {
  const flood = 30_000;
  const patient = { timeout: 60_000 };
  const knots = async (run: Running, ...nodes: string[]): Promise<KnotRef[]> =>
    Promise.all(nodes.map((node) => run.system.spawn(Knot, undefined, { node, mailbox: { capacity: 16_384 } })));
  const nodes = (['n1', 'n2'] as const).map((name) => ({
    name,
    redeliver: 'begun' as const,
    hangTimeout: false as const,
  }));

  it('a sender paused by backpressure continues if its receiver is waiting for its reply', async () => {
    await using run = await running({ nodes });
    const [sender, asker] = (await knots(run, 'n1', 'n2')) as [KnotRef, KnotRef];
    const answer = asker.ask.askAfter({ of: sender, milliseconds: 1_000 }, patient);
    sender.tell.flood({ to: asker, count: flood });
    expect(await answer).toBe(0);
    await until(async () => (await asker.ask.taken(undefined, patient)) === flood);
  });

  it('an ask gets past the messages for an actor that is waiting for the caller of that ask', async () => {
    await using run = await running({ nodes });
    const [full, target, asker, sender] = (await knots(run, 'n1', 'n1', 'n2', 'n2')) as KnotRef[] &
      [KnotRef, KnotRef, KnotRef, KnotRef];
    const answers = [
      full.ask.askAfter({ of: asker, milliseconds: 100 }, patient),
      asker.ask.askAfter({ of: target, milliseconds: 300 }, patient),
    ];
    sender.tell.flood({ to: full, count: flood });
    expect(await Promise.all(answers)).toEqual([0, 0]);
    await until(async () => (await full.ask.taken(undefined, patient)) === flood);
  });
});

describe('a node that redelivers and stays down', () => {
  it('moves its messages to the dead letters with their content, so that they can be replayed', async () => {
    const { run, journal } = await start('unbegun', { restarts: 0 });
    await using _ = run;
    const spare = await run.system.spawn(Journal, file, { node: 'n2' });
    journal.tell.exit('exit');
    for (let n = 1; n <= 10; n++) journal.tell.note({ n });
    journal.tell.note({ n: 11, padding: move(new ArrayBuffer(8)) });
    await run.event('node-down');
    expect(sum(run, 'deadNodeDown')).toBe(10);
    // The exit message, and the one whose transferred buffer could not be kept.
    expect(sum(run, 'deadLostWithNode')).toBe(2);
    expect(sum(run, 'deadMalformed')).toBe(0);
    expect(run.system.deadLetters.list().map(({ payload }) => payload)).toContainEqual({ n: 7 });
    expect(run.system.deadLetters.replay(({ reason }) => reason === 'node-down', spare)).toBe(10);
    await until(() => lines().length >= 11);
    expect(lines()).toEqual(['exit', ...numbers(1, 10)]);
    expect(await settled(journal.ask.ping())).toBe('TROUPE_NODE_DOWN');
  });

  it('does not fail unrelated asks that share correlation ids with those from a dead node', async () => {
    const nodes = [{ name: 'n1', redeliver: 'unbegun', restarts: 0 } as const, { name: 'n2' }, { name: 'n3' }];
    await using run = await running({ nodes });
    const journal = await run.system.spawn(Journal, file, { node: 'n1' });
    const writer = await run.system.spawn(Writer, journal, { node: 'n2' });
    const other = await run.system.spawn(Journal, file, { node: 'n3' });
    journal.tell.hang(60_000);
    // Each node numbers its asks from 1, so their ids overlap.
    await writer.ask.ask(50);
    const answer = settled(other.ask.sleep(1_000));
    await run.system.kill('n2');
    await run.system.kill('n1');
    expect(await answer).toBeUndefined();
  });
});
