import { connect, createServer, type Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import { passes, resultOf, violationOf } from './scenario.fixture.ts';

const SEEDS = Array.from({ length: 12 }, (_, seed) => seed);
const OTHERS_OFF = {
  processes: { crashes: () => 0, pauses: false },
  network: { partitions: false, slowMax: 0 },
  connections: { resets: false, stallMax: 0 },
};

it('splits and joins writes, and keeps the bytes in order', async () => {
  const sizes = new Set<number>();
  for (const seed of SEEDS) {
    const chunks: string[] = [];
    const a = () => createServer((socket) => socket.on('data', (chunk) => chunks.push(String(chunk)))).listen(1);
    await passes(
      { a },
      async (world) => {
        const socket = connect(1, 'a', () => {
          for (const word of ['one.', 'two.', 'six.', 'ten.']) socket.write(word);
        });
        await world.sleep(100);
      },
      { seed, faults: OTHERS_OFF },
    );
    expect(chunks.join('')).toBe('one.two.six.ten.');
    for (const { length } of chunks) sizes.add(Math.sign(length - 4));
  }
  expect(sizes).toEqual(new Set([-1, 0, 1]));
});

describe('a connection to a machine that has lost power', () => {
  it.each<[string, boolean, (socket: Socket) => unknown, string]>([
    ['can stay open', true, () => {}, 'open'],
    [
      'is reset when it is used after the restart',
      true,
      (socket) => setTimeout(() => socket.write('x'), 500),
      'ECONNRESET',
    ],
    ['times out with keep-alive', false, (socket) => socket.setKeepAlive(true, 1_000), 'ETIMEDOUT'],
  ])('%s', async (_name, restarts, use, expected) => {
    const states = new Set<string>();
    for (const seed of SEEDS) {
      let state: string | undefined;
      const open = (): void => {
        const socket = connect(1, 'a').on('end', () => (state ??= 'closed'));
        use(socket.on('error', ({ code }: NodeJS.ErrnoException) => (state ??= code)));
      };
      await passes(
        { a: () => createServer().listen(1), b() {} },
        async (world) => {
          await world.call('b', open);
          await world.sleep(100);
          world.kill('a', { powerLoss: true });
          await world.sleep(2_000);
          if (restarts) await world.start('a');
          await world.sleep(12_000);
        },
        { seed, faults: OTHERS_OFF },
      );
      states.add(state ?? 'open');
    }
    expect(states).toEqual(new Set(['closed', expected]));
  });
});

it("fires undici's timeouts in every run and incarnation", async () => {
  const request = () =>
    Reflect.get(globalThis, Symbol.for('undici.globalDispatcher.1'))
      .request({ origin: 'http://slow', path: '/', method: 'GET', headersTimeout: 2_000 })
      .catch(({ code }: { code: string }) => code);
  for (const seed of [1, 2])
    await passes(
      { a() {}, slow: () => createServer((socket) => socket.resume()).listen(80) },
      async (world) => {
        await world.call('a', () => void request());
        await world.sleep(100);
        await world.restart('a');
        expect(await world.call('a', request, { timeout: 2_100 })).toBe('UND_ERR_HEADERS_TIMEOUT');
      },
      { seed },
    );
});

it('gives each incarnation its own pid and signals', async () => {
  const pids = new Set([process.pid]);
  const a = (): void => {
    pids.add(process.pid);
    setInterval(() => {}, 1_000);
    process.once('SIGTERM', (signal) => process.kill(process.pid, signal));
    expect(process.listenerCount('SIGTERM')).toBe(1);
  };
  const { exits } = await passes({ a, b: a }, (world) => world.restart('a'));
  expect([pids.add(process.pid).size, exits]).toMatchObject([4, [{ reason: 'stopped', error: undefined }]]);
  await resultOf(() => expect(() => process.kill(process.pid + 1, 0)).toThrow('ESRCH'));
  expect(await violationOf(() => process.kill(2 ** 30))).toContain('only itself');
});
