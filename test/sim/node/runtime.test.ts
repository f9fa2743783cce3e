import { AsyncLocalStorage } from 'node:async_hooks';
import crypto from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { hostname } from 'node:os';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { env } from 'node:process';
import { text } from 'node:stream/consumers';
import timers from 'node:timers/promises';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { pino } from 'pino';
import { createSystem } from 'troupe';
import { describe, expect, it, vi } from 'vitest';
import { passes, resultOf, violationOf } from './scenario.fixture.ts';
import { Ticker } from './ticker.fixture.ts';

/** Functions that a library would save when it loads. */
const saved = { setTimeout, clearTimeout, setImmediate, scrypt: promisify(crypto.scrypt), gzip: promisify(zlib.gzip) };

describe('time', () => {
  it('advances all clocks together', async () => {
    const elapsed = await resultOf(async () => {
      const read = () => [
        Date.now(),
        Date.parse(new Date().toISOString()),
        performance.now(),
        Number(process.hrtime.bigint()) / 1e6,
      ];
      const [before, start] = [read(), process.hrtime()];
      performance.mark('before');
      await timers.setTimeout(61_500);
      const differences = read().map((now, index) => now - (before[index] as number));
      return [
        ...differences,
        performance.measure('wait', 'before').duration,
        process.hrtime(start),
        new Date().getUTCFullYear(),
      ];
    });
    expect(elapsed).toEqual([61_500, 61_500, 61_500, 61_500, 61_500, [61, 5e8], 2024]);
  });

  it('gives Temporal.Now the time of Date', async () => {
    const [date, ...times] = await resultOf(async () => {
      await timers.setTimeout(61_500);
      const { Now } = Temporal;
      const zone = 'Asia/Tokyo';
      const parts = [Now.plainDateTimeISO(zone), Now.plainDateISO(zone).toPlainDateTime(Now.plainTimeISO(zone))];
      const all = [Now.instant(), Now.zonedDateTimeISO(), ...parts.map((each) => each.toZonedDateTime(zone))];
      return [Date.now(), ...all.map((each) => each.epochMilliseconds)];
    });
    expect(times).toEqual([date, date, date, date]);
  });

  it('runs, refreshes and clears timers', async () => {
    const fired = await resultOf(async () => {
      const [start, names] = [Date.now(), [] as string[]];
      const note = (name: unknown): void => void names.push(`${name} ${Date.now() - start}`);
      const storage = new AsyncLocalStorage<string>();
      storage.run('context', () => saved.setTimeout(() => note(storage.getStore()), 5));
      saved.setImmediate(note, 'immediate');
      saved.clearTimeout(setTimeout(note, 1, 'cleared'));
      clearTimeout(Number(setTimeout(note, 1, 'cleared by id')));
      clearImmediate(setImmediate(note, 'cleared immediate'));
      const refreshed = setTimeout(note, 30, 'refreshed');
      const interval = setInterval(note, 40, 'interval').unref();
      await timers.setTimeout(20);
      refreshed.refresh();
      await once(AbortSignal.timeout(70), 'abort');
      clearInterval(interval);
      refreshed.refresh();
      await timers.setTimeout(500, undefined, { signal: AbortSignal.timeout(100) }).catch(({ name }) => note(name));
      return names.join(', ');
    });
    expect(fired).toBe('immediate 0, context 5, interval 40, refreshed 50, interval 80, refreshed 120, AbortError 190');
  });

  it('continues at the time of a timer that resolves one promise with another', async () => {
    const wait = async (): Promise<number> => {
      const start = Promise.resolve(Date.now());
      const started = await new Promise<number>((resolve) => setTimeout(resolve, 10, start));
      return Date.now() - started;
    };
    expect(await resultOf(wait)).toBe(10);
  });

  it('advances during a loop of immediates', async () => {
    const poll = async (): Promise<number> => {
      const start = Date.now();
      while (Date.now() < start + 20) await timers.setImmediate();
      return Date.now() - start;
    };
    expect(await resultOf(poll)).toBe(20);
  });

  it('pauses and ends timers with their process, and leaves no real timer', async () => {
    const count = (): number => process.getActiveResourcesInfo().filter((type) => type === 'Timeout').length;
    const before = count();
    let ticks = 0;
    await passes({ a: () => Array.from({ length: 10 }, () => setInterval(() => ticks++, 100)) }, async (world) => {
      world.pause('a', 1_000);
      await world.sleep(990);
      expect(ticks).toBe(0);
      await world.sleep(160);
      world.kill('a');
      await world.sleep(1_000);
    });
    expect(ticks).toBe(20);
    expect(count()).toBeLessThan(before + 10);
  });

  it("ends an actor's timers when one of them crashes the worker thread", async () => {
    const a = async (): Promise<void> => {
      const ticker = await (await createSystem({ nodes: ['w'] })).spawn(Ticker, undefined, {
        node: 'w',
      });
      await Promise.all([ticker.ask.start(), ticker.ask.throwLater()]);
    };
    const { logs, exits } = await passes({ a }, (world) => world.sleep(2_000));
    expect([logs.filter(({ text }) => text === 'tick').map(({ node }) => node), exits]).toEqual([['a/w', 'a/w'], []]);
  });

  it('keeps a process alive for a referenced timer only', async () => {
    const a = async (): Promise<void> => {
      await using _system = await createSystem();
      setTimeout(() => {}, 3_000);
      setInterval(() => {}, 10).unref();
    };
    const { exits } = await passes({ a }, (world) => world.sleep(5_000));
    expect(exits.map(({ reason, at }) => [reason, Math.floor(at / 1_000)])).toEqual([['completed', 3]]);
  });

  it.each<[string, (callback: () => void) => unknown]>([
    ['a timer', (callback) => setTimeout(callback)],
    ['nextTick', (callback) => process.nextTick(callback)],
    ['a microtask', (callback) => queueMicrotask(callback)],
  ])('ends the process when %s throws', async (_name, defer) => {
    const { exits } = await passes({ a() {} }, async (world) => {
      await world.call('a', () => defer(() => JSON.parse('{'))).catch(() => {});
      await world.sleep(10);
    });
    expect(exits).toMatchObject([{ reason: 'failed', error: { name: 'SyntaxError' } }]);
  });
});

describe('randomness', () => {
  const draw = async (): Promise<string[]> =>
    [
      crypto.randomUUID(),
      globalThis.crypto.randomUUID(),
      Math.random(),
      crypto.randomInt(2 ** 40),
      crypto.getRandomValues(new Uint32Array(4)),
      crypto.randomFillSync(new Uint16Array(8), 2, 4),
      (await promisify(crypto.randomBytes)(8)).toString('hex'),
    ].map(String);

  it('depends only on the seed', async () => {
    const values = await resultOf(draw);
    expect(values[0]).toMatch(/^\w{8}-\w{4}-4\w{3}-[89ab]\w{3}-\w{12}$/);
    expect(values[5]).toMatch(/^0,0,([1-9]\d*,){4}0,0$/);
    expect(await resultOf(draw)).toEqual(values);
    expect(new Set([...values, ...(await resultOf(draw, 2))]).size).toBe(14);
  });

  it('differs between processes and incarnations', async () => {
    const ids = new Set<string>();
    const main = (): unknown => ids.add(crypto.randomUUID());
    await passes({ a: main, b: main }, (world) => world.restart('a'));
    expect(ids.size).toBe(3);
  });

  it('does not reach code beside the run or after it', async () => {
    const outside = async (): Promise<string[]> => {
      let isInside = false;
      const running = resultOf(async () => {
        isInside = true;
        for (let step = 0; step < 5_000; step++) await timers.setTimeout(1);
        return { randomUUID: crypto.randomUUID, cache: crypto.randomFillSync(Buffer.alloc(256)) };
      });
      while (!isInside) await timers.setImmediate();
      const beside = crypto.randomUUID();
      const { randomUUID, cache } = await running;
      return [beside, randomUUID(), cache.toString('hex')];
    };
    expect(new Set([...(await outside()), ...(await outside())]).size).toBe(6);
  });
});

describe('the thread pool', () => {
  it('gives real results, in an order that the seed chooses', async () => {
    const text = 'troupe '.repeat(10_000);
    const race = async (): Promise<unknown[]> => {
      const hex = (bytes: unknown): string => Buffer.from(bytes as Buffer).toString('hex');
      const jobs = [
        saved.scrypt('password', 'salt', 8).then(hex),
        promisify(crypto.pbkdf2)('password', 'salt', 10, 8, 'sha256').then(hex),
        crypto.subtle.digest('SHA-256', Buffer.from(text)).then(hex),
        saved.gzip(text).then(async (zipped) => String(await promisify(zlib.gunzip)(zipped)) === text),
        promisify(zlib.brotliCompress)(text).then(hex),
        promisify(zlib.gunzip)('not gzip').catch(({ code }) => code),
        Reflect.get(globalThis, 'WebAssembly').instantiate(Buffer.from('0061736d01000000', 'hex')).then(Object.keys),
      ];
      const results: unknown[] = [];
      await Promise.all(jobs.map(async (job) => results.push(await job)));
      return results;
    };
    const results = await resultOf(race);
    expect(new Set(results)).toEqual(new Set(await race()));
    expect(await resultOf(race)).toEqual(results);
    expect(await resultOf(race, 2)).not.toEqual(results);
  });

  it.each<[string, () => unknown]>([
    ['statfs', () => fs.statfs(import.meta.filename, () => expect.unreachable())],
    ['statfs', () => fs.promises.statfs(import.meta.filename)],
    ['MESSAGEPORT', () => new MessageChannel()],
  ])('fails the run for other asynchronous work: %s', async (name, code) => {
    expect(await violationOf(code)).toMatch(new RegExp(`^TROUPE_SIM_ESCAPE: .*${name}`));
  });

  it("is rejected with nodeApis: 'reject'", async () => {
    const hash = (): void => crypto.scrypt('password', 'salt', 8, () => {});
    expect(await violationOf(hash, { nodeApis: 'reject' })).toContain('Cannot call crypto.scrypt');
  });
});

it('reads real files asynchronously', async () => {
  const file = import.meta.filename;
  const read = () =>
    Promise.all([
      fs.promises.readFile(file, 'utf8'),
      text(fs.createReadStream(file, { highWaterMark: 4_096 })),
      promisify(fs.lstat)(file).then(({ size }) => size),
      fs.promises.access(`${file}.missing`).catch(({ code }) => code),
    ]);
  expect(await resultOf(read)).toEqual(await read());
});

it('closes the files of a process that has ended', async () => {
  using close = vi.spyOn(fs, 'closeSync');
  const descriptor = await resultOf(() => promisify(fs.open)(import.meta.filename, 'r'));
  expect(close).toHaveBeenCalledWith(descriptor);
});

it('reports an idle machine', async () => {
  const read = () => [
    process.memoryUsage.rss(),
    process.cpuUsage().user,
    Math.round(monitorEventLoopDelay().mean / 1e6),
  ];
  expect(await resultOf(read)).toEqual([2 ** 27, 0, 10]);
});

describe('a run that uses no simulated API', () => {
  it('gives each process its own process.env and output', async () => {
    using log = vi.spyOn(console, 'log').mockImplementation(() => {});
    const main = (): void => {
      process.env['STARTS'] = String(Number(process.env['STARTS'] ?? 0) + 1);
      console.log('started', { port: 80 });
    };
    const { logs } = await passes({ a: main, b: main }, async (world) => {
      await world.restart('a');
      expect(await world.call('b', () => process.env['STARTS'])).toBe('1');
    });
    expect(log.mock.calls).toEqual([]);
    expect(logs).toHaveLength(3);
  });
});

describe('each process', () => {
  it('has its own environment and host name', async () => {
    const main = (): void => {
      process.env['SIMULATED_ROLE'] = `${process.env['SIMULATED_ROLE'] ?? ''}${hostname()}`;
      setInterval(() => {}, 1_000);
    };
    await passes({ a: main, b: main }, async (world) => {
      await world.restart('a');
      expect(await world.call('a', () => env['SIMULATED_ROLE'])).toBe('a');
      expect(await world.call('b', () => ({ ...process.env }))).toMatchObject({
        SIMULATED_ROLE: 'b',
        PATH: env['PATH'],
      });
    });
    expect(process.env['SIMULATED_ROLE']).toBeUndefined();
  });

  it('writes its output to the log', async () => {
    const early = pino();
    const a = (): void => {
      console.error('count: %d', 3);
      process.stdout.write('plain\n');
      early.warn({ order: 7 }, 'early');
      pino(pino.destination({ dest: 1, sync: false })).info('buffered');
    };
    const { logs } = await passes({ a }, (world) => world.sleep(10));
    expect(logs).toMatchObject([
      { node: 'a/main', level: 'error', text: 'count: 3' },
      { level: 'info', text: 'plain' },
      { level: 'warn', text: 'early', fields: { order: 7 } },
      { level: 'info', text: 'buffered' },
    ]);
  });
});
