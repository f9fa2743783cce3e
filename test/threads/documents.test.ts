/** Programs that hand documents and images to worker threads. */

import { runInNewContext } from 'node:vm';
import { createSystem, move, type System } from 'troupe';
import { startEntities } from 'troupe/entity';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Archive, convert, Folder, Printer } from './fixtures/documents.ts';

const OPTIONS = {
  compute: { threads: 1 },
  askTimeout: 50_000,
  logLevel: 'fatal',
  handleSigterm: false,
} as const;
const PAGE = 'x'.repeat(20_000);

describe('on a worker', { timeout: 60_000 }, () => {
  let system: System;
  beforeAll(async () => {
    system = await createSystem({ ...OPTIONS, nodes: 1 });
    await startEntities(system, { entities: [Folder], storage: 'memory' });
  }, 60_000);
  afterAll(() => system[Symbol.asyncDispose]());

  /** Makes asks, and blocks this thread until their handlers have run. */
  async function askAndBlock(count: number) {
    const printed = new Int32Array(new SharedArrayBuffer(4));
    const printer = await system.spawn(Printer, printed);
    const replies = Array.from({ length: count }, () => printer.ask.print());
    for (let waits = 0; waits < 4_000 && Atomics.load(printed, 0) < count; waits++)
      Atomics.wait(printed, 0, Atomics.load(printed, 0), 10);
    return { handled: Atomics.load(printed, 0), replies: await Promise.all(replies) };
  }

  it('asks are handled while the program that made them keeps computing', async () => {
    expect(await askAndBlock(3)).toEqual({ handled: 3, replies: [0, 1, 2] });
  });

  it('a method that is called without its ref names the fix', async () => {
    const { add } = (await system.spawn(Archive)).ask;
    expect(() => add(PAGE)).toThrow('without its ref');
  });

  it('buffers arrive intact while earlier ones are collected, and gc stays hidden', async () => {
    const archive = await system.spawn(Archive);
    const wasExposed = runInNewContext('typeof gc');
    const images = [];
    for (let n = 0; n < 48; n++) images.push(await archive.ask.passBack(new Uint8Array(2 ** 21).fill(n).buffer));
    expect(images.map((image) => new Uint8Array(image).at(-1))).toEqual([...images.keys()]);
    expect(runInNewContext('typeof gc')).toBe(wasExposed);
  });

  const targets = {
    actor: () => system.spawn(Archive),
    router: async () => system.router([await system.spawn(Archive)], 'round-robin'),
    entity: async () => system.entity(Folder, 'inbox'),
  };

  describe.each(['actor', 'router', 'entity'] as const)('the %s', (name) => {
    it('answers a burst that exceeds the ring, in order', async () => {
      const target = await targets[name]();
      const replies = Array.from({ length: 200 }, () => {
        target.tell.add(PAGE);
        return target.ask.add(PAGE);
      });
      expect(await Promise.all(replies)).toEqual(replies.map((_, index) => 2 * index + 2));
    });

    it('has tell and ask for an async handler that returns any', async () => {
      const target = await targets[name]();
      target.tell.parse('{}');
      expect((await target.ask.parse('{"pages":3}')).pages).toBe(3);
    });
  });

  it('a moved buffer reaches a task and returns without a copy', async () => {
    const archive = await system.spawn(Archive);
    await archive.ask.passBack(new ArrayBuffer(8));
    // Untouched pages become resident only if they are copied.
    const image = new Uint8Array(1 << 29).fill(7, 0, 1);
    const before = process.memoryUsage.rss();
    const result = new Uint8Array(await archive.ask.passBack(move(image.buffer)));
    expect([result.length, result[0]]).toEqual([1 << 29, 7]);
    expect(process.memoryUsage.rss() - before).toBeLessThan(1 << 28);
  });
});

describe('a drain', { timeout: 60_000 }, () => {
  it('waits for running and queued tasks', async () => {
    await using system = await createSystem(OPTIONS);
    const results = Promise.all([system.compute(convert, 20), system.compute(convert, 20)]);
    expect(await system.drain(50_000)).toMatchObject({ isComplete: true });
    expect(await results).toEqual(['converted', 'converted']);
  });

  it('is incomplete if a task of a worker node outlasts it', async () => {
    await using system = await createSystem({ ...OPTIONS, nodes: 1 });
    await (await system.spawn(Archive)).ask.convertLater(600_000);
    expect(await system.drain(100)).toMatchObject({ isComplete: false, timedOut: true });
  });
});
