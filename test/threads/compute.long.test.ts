import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { BroadcastChannel, threadId } from 'node:worker_threads';
import { type CreateOptions, defineTask, move } from 'troupe';
import { describe, expect, it } from 'vitest';
import { until } from '../until.ts';
import {
  echoOrExit,
  exit,
  fail,
  giveFunction,
  hash,
  later,
  Orderer,
  post,
  size,
  spin,
  stray,
  where,
  zeros,
} from './fixtures/tasks.ts';
import { running, settled } from './running.ts';

const sha = (text: string): string => createHash('sha256').update(text).digest('hex');
const hosts: readonly [name: string, options: CreateOptions, node: string | undefined][] = [
  ['an inline system', {}, undefined],
  ['a system of threads', { nodes: 2 }, 'n2'],
];

for (const [name, options, node] of hosts) {
  describe(`tasks of ${name}`, () => {
    const orderer = async (system: Awaited<ReturnType<typeof running>>['system']) =>
      system.spawn(Orderer, undefined, node === undefined ? {} : { node });

    it('run on threads other than the nodes, and return typed results', async () => {
      await using run = await running(options);
      const actor = await orderer(run.system);
      expect(await run.system.compute(hash, 'a')).toBe(sha('a'));
      expect(await actor.ask.hash('b')).toBe(sha('b'));
      const place = await actor.ask.where();
      expect(place.isMainThread).toBe(false);
      expect([threadId, await actor.ask.thread()]).not.toContain(place.threadId);
      const values = new Map([['x', 2n ** 80n]]);
      expect(await run.system.compute(later, values)).toEqual([`x:${2n ** 80n}`]);
    });

    it('do not block the event loop of the node', async () => {
      await using run = await running(options);
      const actor = await orderer(run.system);
      const other = await orderer(run.system);
      const spinning = actor.ask.spin(1_500, { timeout: 60_000 });
      let answers = 0;
      let isOver = false;
      void spinning.then(() => {
        isOver = true;
      });
      while (!isOver) {
        await other.ask.done();
        answers++;
      }
      expect(await spinning).toBe(1_500);
      // More than one answer shows that the asks did not all wait for the task.
      expect(answers).toBeGreaterThan(1);
    });

    it('fail with the error they throw, or if a value cannot be sent', async () => {
      await using run = await running(options);
      const actor = await orderer(run.system);
      for (const order of [() => run.system.compute(fail, 'no'), () => actor.ask.fail('no')]) {
        const error = await order().catch((thrown: Error) => thrown);
        expect(error).toBeInstanceOf(RangeError);
        expect(error).toMatchObject({ message: 'no', cause: expect.any(TypeError) });
        expect((error as Error).stack).toContain('tasks.ts');
      }
      expect(await settled(run.system.compute(giveFunction))).toBe('TROUPE_VALUE_REFUSED');
      expect(await settled(run.system.compute(hash, (() => {}) as never))).toBe('TROUPE_VALUE_REFUSED');
      expect(await actor.ask.ref()).toBe('TROUPE_VALUE_REFUSED');
      expect(await settled(run.system.compute({} as never))).toBe('TROUPE_DEFINITION_INVALID');
      const missing = defineTask({ url: new URL('./fixtures/no.ts', import.meta.url).href }, `no ${name}`, () => 1);
      expect(await settled(run.system.compute(missing))).toBe('TROUPE_MODULE_LOAD');
      const url = new URL('./fixtures/modules/empty.ts', import.meta.url).href;
      expect(await settled(run.system.compute(defineTask({ url }, `none ${name}`, () => 1)))).toBe(
        'TROUPE_DEFINITION_MISSING',
      );
    });

    it('are cancelled by their signal, or when their handler is cancelled', async () => {
      await using run = await running(options);
      const controller = new AbortController();
      const endless = settled(run.system.compute(spin, 60_000, { signal: controller.signal }));
      setTimeout(() => controller.abort(), 50);
      expect(await endless).toBe('TROUPE_COMPUTE_CANCELLED');
      const actor = await orderer(run.system);
      expect(await settled(actor.ask.spin(60_000, { timeout: 50 }))).toBe('TROUPE_ASK_TIMEOUT');
      // The cancelled tasks no longer occupy their threads.
      expect(await run.system.compute(hash, 'c')).toBe(sha('c'));
      expect(await actor.ask.hash('d')).toBe(sha('d'));
    });

    it('may exit their thread, which is replaced', async () => {
      await using run = await running(options);
      expect(await settled(run.system.compute(exit))).toBe('TROUPE_COMPUTE_LOST');
      expect(await run.system.compute(hash, 'e')).toBe(sha('e'));
    });

    it('do not wait for a busy thread if a lost thread can be replaced', async () => {
      await using run = await running({ ...options, compute: { threads: 2 } });
      await Promise.all([1, 2, 3].map(() => run.system.compute(spin, 50)));
      void settled(run.system.compute(spin, 600_000));
      const lost = settled(run.system.compute(exit));
      const next = run.system.compute(hash, 'n');
      expect(await lost).toBe('TROUPE_COMPUTE_LOST');
      expect(await next).toBe(sha('n'));
    });

    it('receive transferred buffers', async () => {
      await using run = await running(options);
      const buffer = new ArrayBuffer(100_000);
      expect(await run.system.compute(size, move(buffer))).toBe(100_000);
      expect(buffer.detached).toBe(true);
    });

    it('can return large results, whose bytes are not inspected individually', async () => {
      await using run = await running(options);
      expect((await run.system.compute(zeros, 30_000_000)).length).toBe(30_000_000);
    });

    it('keep their values apart, at sizes around every threshold', async () => {
      await using run = await running({ ...options, askTimeout: 60_000 });
      const actor = await orderer(run.system);
      const sizes = [0, 100, 1_200, 16_384, 31_000, 262_100, 262_200, 524_200, 524_400, 1_100_000, 1_600_000];
      const texts = sizes.flatMap((length) => ['a', 'b', 'c'].map((letter) => letter.repeat(length)));
      const values = texts.flatMap((text) => [{ text }, { bytes: Buffer.from(text) }]);
      const echoes = await Promise.all(values.map((value) => run.system.compute(echoOrExit, value)));
      expect(echoes.map((echo, index) => isDeepStrictEqual(echo, values[index]))).not.toContain(false);
      expect(await actor.ask.hashAll(texts)).toEqual(texts.map(sha));
    });

    it('fail when the system stops', async () => {
      const run = await running(options);
      const open = settled(run.system.compute(spin, 60_000));
      await run.system.compute(hash, 'f').catch(() => {});
      await run.system[Symbol.asyncDispose]();
      expect(await open).toBe('TROUPE_STOPPED');
      expect(await settled(run.system.compute(where))).toBe('TROUPE_STOPPED');
    });

    it('wait in a bounded queue', async () => {
      await using run = await running({ ...options, compute: { threads: 1, queueMax: 3 } });
      await run.system.compute(hash, 'g');
      const outcomes = Array.from({ length: 10 }, () => settled(run.system.compute(spin, 20)));
      const all = await Promise.all(outcomes);
      expect(all.filter((outcome) => outcome === 20).length).toBeGreaterThanOrEqual(3);
      expect(all).toContain('TROUPE_COMPUTE_FULL');
      await until(async () => (await settled(run.system.compute(hash, 'h'))) === sha('h'));
    });
  });
}

it('runs 5,000 small tasks together, and loses only the one that exits its thread', async () => {
  await using run = await running({});
  const inputs = Array.from({ length: 5_000 }, (_, n) => (n === 3_000 ? null : { [`key${n % 3}`]: n, at: { n } }));
  const outcomes = await Promise.all(inputs.map((input) => settled(run.system.compute(echoOrExit, input))));
  expect(outcomes).toEqual(inputs.map((input) => input ?? 'TROUPE_COMPUTE_LOST'));
});

it('an unhandled rejection fails its own task, not a later one', async () => {
  await using run = await running({ compute: { threads: 1 } });
  expect(await settled(run.system.compute(stray))).toBe('TROUPE_COMPUTE_LOST');
  expect(await run.system.compute(later, new Map())).toEqual([]);
});

it('work that a task leaves running continues, even if no other task follows', async () => {
  await using run = await running({});
  const channel = new BroadcastChannel('left running');
  const heard = once(channel as unknown as EventTarget, 'message');
  await run.system.compute(post, channel.name);
  expect(await heard).toMatchObject([{ data: 'posted' }]);
  channel.close();
});

it('the pool options are validated', async () => {
  await expect(running({ nodes: 1, compute: { threads: 0 } })).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
});
