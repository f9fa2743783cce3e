import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasNatsServer, type NatsServer, startNats, startProxy } from 'troupe/nats/testing';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Report } from './fixtures/streaming-process.ts';

const IS_SHORT = process.env['TROUPE_LONG'] === 'short';
const NAMES = ['a', 'b', 'c'];
const PEER_TIMEOUT = 3_000;

/** A child process that streams messages to the others. */
class Streamer {
  readonly violations: string[] = [];
  child!: ChildProcess;
  private readonly options: object;

  constructor(options: object) {
    this.options = options;
    onTestFinished(() => void this.child.kill('SIGKILL'));
  }

  async start(): Promise<void> {
    const program = new URL('./fixtures/streaming-process.ts', import.meta.url);
    const child = fork(program, [JSON.stringify(this.options)], { execArgv: ['--expose-gc'] });
    this.child = child;
    child.on('message', (message: { violation?: string }) => {
      if (message.violation === undefined) child.emit('report', message);
      else this.violations.push(message.violation);
    });
    child.on('exit', (code) => code !== null && child.emit('error', new Error(`A process exited with code ${code}.`)));
    await once(child, 'report');
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await once(this.child, 'exit');
  }

  async command(command: 'report' | 'measure' | 'stall' | 'resume'): Promise<Report> {
    this.child.send(command);
    return (await once(this.child, 'report'))[0].report;
  }
}

/** Waits until every process has new acknowledgements from every other, and all are in the view. */
async function expectProgress(streamers: readonly Streamer[], after: string): Promise<void> {
  const reports = (): Promise<Report[]> => Promise.all(streamers.map((streamer) => streamer.command('report')));
  const before = await reports();
  const progress = async (): Promise<void> => {
    const now = await reports();
    for (const [at, { acknowledged, members }] of now.entries()) {
      const ahead = NAMES.filter((name) => (acknowledged[name] ?? 0) > (before[at]?.acknowledged[name] ?? 0));
      expect([ahead.length, members], `${NAMES[at]} after ${after}`).toEqual([NAMES.length - 1, NAMES]);
    }
  };
  await vi.waitFor(progress, { timeout: 90_000, interval: 100 });
  expect(
    streamers.flatMap(({ violations }) => violations),
    after,
  ).toEqual([]);
}

describe.skipIf(!hasNatsServer())('processes under load (needs nats-server)', { timeout: 900_000 }, () => {
  it('never duplicate, reorder or silently lose a message while processes and servers fail', async () => {
    await using broker = await startNats({ servers: 3, proxyRoutes: true });
    await using stack = new AsyncDisposableStack();
    const proxies = (await Promise.all(broker.urls.map(startProxy))).map((proxy) => stack.use(proxy));
    const streamers = NAMES.map((name, at) => {
      const servers = name === 'c' ? proxies.map(({ url }) => url) : broker.urls;
      const timeouts = { peerTimeout: PEER_TIMEOUT, evictAfter: 4_000, connectTimeout: 60_000 };
      return new Streamer({
        servers,
        name: 'load',
        process: name,
        discoverServers: false,
        onWorker: at === 1,
        ...timeouts,
      });
    });
    const [a, b] = streamers as [Streamer, Streamer];
    await Promise.all(streamers.map((streamer) => streamer.start()));
    await expectProgress(streamers, 'the start');
    /** Each fault lasts once for less than `peerTimeout`, and once for longer. */
    const durations = IS_SHORT ? [500] : [800, 2 * PEER_TIMEOUT];
    const faults: (readonly [name: string, begin: () => unknown, end: () => unknown])[] = [
      ['killing a', () => a.kill(), () => a.start()],
      ['pausing b', () => b.child.kill('SIGSTOP'), () => b.child.kill('SIGCONT')],
      ['cutting off c', () => proxies.map((proxy) => proxy.cut()), () => proxies.map((proxy) => proxy.heal())],
      ...broker.servers.slice(0, IS_SHORT ? 1 : 3).flatMap(serverFaults),
    ];
    if (!IS_SHORT) {
      const all = (act: (server: NatsServer) => Promise<void>) => () => Promise.all(broker.servers.map(act));
      faults.push(['killing all servers', all((server) => server.kill()), all((server) => server.restart())]);
    }
    for (const duration of durations)
      for (const [name, begin, end] of faults) {
        await begin();
        await sleep(duration);
        await end();
        await expectProgress(streamers, `${name} for ${duration} ms`);
      }
  });

  it('use bounded memory while a consumer stalls or its process is paused', { tags: 'full' }, async () => {
    await using broker = await startNats({ servers: IS_SHORT ? 1 : 3 });
    const options = { servers: broker.urls, name: 'stall', peerTimeout: 600_000, evictAfter: 120_000 };
    const streamers = NAMES.map((name) => new Streamer({ ...options, process: name }));
    const [a, b, c] = streamers as [Streamer, Streamer, Streamer];
    await Promise.all(streamers.map((streamer) => streamer.start()));
    await expectProgress(streamers, 'the start');
    await c.command('stall');
    b.child.kill('SIGSTOP');
    const memory = async (): Promise<number[]> => [
      (await a.command('measure')).memory,
      (await c.command('measure')).memory,
    ];
    // Up to 64 MiB of messages wait for each process before a sender is rejected.
    const full = () => Promise.all([a, c].map(async (each) => (await each.command('report')).full));
    await expect.poll(full, { timeout: 90_000, interval: 200 }).toEqual([['b', 'c'], ['b']]);
    const before = await memory();
    expect(Math.max(...before)).toBeLessThan(256 * 2 ** 20);
    // Without backpressure, each sender would add up to 20 MB per second for each consumer.
    await sleep(IS_SHORT ? 2_000 : 15_000);
    const growth = (await memory()).map((bytes, at) => bytes - (before[at] as number));
    expect(Math.max(...growth)).toBeLessThan(16 * 2 ** 20);
    b.child.kill('SIGCONT');
    await c.command('resume');
    await expectProgress(streamers, 'the stall');
  });
});

function serverFaults(server: NatsServer, at: number) {
  return [
    [`killing server ${at}`, () => server.kill(), () => server.restart()],
    [`pausing server ${at}`, () => server.pause(), () => server.resume()],
    [`cutting off server ${at}`, () => server.cut(), () => server.heal()],
  ] as const;
}
