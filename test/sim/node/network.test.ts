import dns from 'node:dns/promises';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { queryObjects } from 'node:v8';
import { describe, expect, it } from 'vitest';
import { attempt, passes, resultOf, violationOf } from './scenario.fixture.ts';

const hello = (): http.Server =>
  http.createServer((request, response) => request.url === '/hang' || response.end('hello')).listen(80);
const outcome = (request: Promise<Response>): Promise<string> =>
  request.then((response) => response.text()).catch((error) => error.cause?.code ?? error.name);

describe('sockets', () => {
  it('carry megabytes in order, with backpressure and a half-close', async () => {
    const sent = Buffer.alloc(5_000_000, 'abcdefg');
    const a = () =>
      net.createServer({ allowHalfOpen: true }, (socket) => setTimeout(() => socket.pipe(socket), 1_000)).listen(7);
    await passes({ a }, async (world) => {
      let writtenAt = 0;
      const socket = net.connect(7, 'a');
      socket.write(sent, () => (writtenAt = world.now));
      expect((await buffer(socket.end())).equals(sent)).toBe(true);
      expect(writtenAt).toBeGreaterThan(1_000);
    });
  });

  it('report a port in use, an invalid port and an idle timeout', async () => {
    const results = await resultOf(async () => {
      const { port } = net.createServer().listen(0).address() as net.AddressInfo;
      const [{ code }] = await once(net.createServer().listen(port), 'error');
      expect(() => net.connect(70_000)).toThrow(expect.objectContaining({ code: 'ERR_SOCKET_BAD_PORT' }));
      const socket = net.connect({ port, timeout: 4_000 });
      await once(socket, 'connect');
      const start = Date.now();
      await once(socket, 'timeout');
      return [code, Date.now() - start, socket.remotePort === port];
    });
    expect(results).toEqual(['EADDRINUSE', 4_000, true]);
  });

  it('end with their process, and are refused until it is back', async () => {
    await passes({ a: hello }, async (world) => {
      world.after(100, () => world.kill('a'));
      expect(await outcome(world.fetch('http://a/hang'))).toBe('UND_ERR_SOCKET');
      expect(await outcome(world.fetch('http://a'))).toBe('ECONNREFUSED');
      await world.start('a');
      expect((await world.fetch('http://a')).headers.get('date')).toBe('Mon, 01 Jan 2024 00:00:00 GMT');
    });
  });

  it('wait during a pause or a partition', async () => {
    await passes({ a: hello, b() {} }, async (world) => {
      const fromB = (): Promise<string> => world.call('b', () => outcome(fetch('http://a')));
      world.pause('a', 500);
      expect(await outcome(world.fetch('http://a', { signal: AbortSignal.timeout(400) }))).toBe('TimeoutError');
      world.partition(['a'], 12_000);
      expect(await outcome(world.fetch('http://a'))).toBe('hello');
      expect(await fromB()).toBe('UND_ERR_CONNECT_TIMEOUT');
      expect([await fromB(), world.now > 12_000]).toEqual(['hello', true]);
    });
  });

  it('let a process exit once it has closed its server', async () => {
    const a = (): void => {
      const server = hello();
      process.once('SIGTERM', () => server.close());
    };
    const { exits } = await passes({ a }, async (world) => {
      await outcome(world.fetch('http://a'));
      await world.stop('a');
    });
    expect(exits.map(({ reason, at }) => [reason, at < 1_000])).toEqual([['stopped', true]]);
  });

  const agent = new https.Agent({ keepAlive: true, maxSockets: 1 });
  it.each<[string, () => Promise<string>]>([
    ['fetch', () => outcome(fetch('https://server'))],
    [
      "a module's agent",
      () => new Promise((done) => https.get('https://server', { agent }, (body) => done(text(body)))),
    ],
  ])('are pooled for each incarnation by %s', async (_name, request) => {
    const server = () => https.createServer(({ socket }, response) => response.end(`${socket.remotePort}`)).listen(443);
    await passes({ server, a() {}, b() {} }, async (world) => {
      const ports = [await world.call('a', request), await world.call('b', request), await world.call('a', request)];
      await world.restart('a');
      ports.push(await world.call('a', request));
      expect(ports.map((port) => ports.indexOf(port))).toEqual([0, 1, 0, 3]);
    });
    expect(Object.keys({ ...agent.sockets, ...agent.freeSockets })).toEqual([]);
  });
});

describe('the real network', () => {
  it('gets no connection, and works again after the run', async () => {
    let connections = 0;
    await using real = http.createServer((_request, response) => response.end('real')).listen(0, '127.0.0.1');
    await once(
      real.on('connection', () => connections++),
      'listening',
    );
    const { port } = real.address() as net.AddressInfo;
    const url = `http://127.0.0.1:${port}`;
    const answers = await resultOf(async () => {
      const refused = [await outcome(fetch(url)), (await once(http.get(url), 'error'))[0].code];
      http.createServer((_request, response) => response.end('simulated')).listen(port, '127.0.0.1');
      return [...refused, await outcome(fetch(url))];
    });
    expect(answers).toEqual(['ECONNREFUSED', 'ECONNREFUSED', 'simulated']);
    const { violation } = await attempt({ a() {} }, async (world) => void (await outcome(world.fetch(url))));
    expect(violation?.message).toContain('Use the name of a process (a)');
    expect([await outcome(fetch(url)), connections]).toEqual(['real', 1]);
  });

  it.each<() => unknown>([
    () => fetch('https://missing.invalid'),
    () => http.get('http://missing.invalid'),
    () => net.connect(5432, 'missing.invalid'),
    () => dns.lookup('missing.invalid'),
  ])('is not asked for an unknown host, which fails the run (%#)', async (code) => {
    expect(await violationOf(code)).toMatch(/^TROUPE_SIM_NETWORK: .*Cannot reach 'missing\.invalid/);
  });
});

describe('an outside service', () => {
  it('keeps its state across restarts, takes time, and can lose a response', async () => {
    await passes({ a() {} }, async (world) => {
      let total = 0;
      world.serve('https://bank.test', async (request) => {
        total += Number(await request.text());
        await world.sleep(300);
        return total === 5 ? Response.error() : new Response(`${request.url} ${total}`);
      });
      const charge = () => outcome(fetch('https://bank.test/charge?now', { method: 'POST', body: '5' }));
      expect(await world.call('a', charge)).toBe('ECONNRESET');
      await world.restart('a');
      expect(await world.call('a', charge)).toBe('https://bank.test/charge?now 10');
    });
  });

  it.each<[string, () => unknown, string]>([
    ['https://bank.test/v1', () => new Response(), 'an origin without a path'],
    ['http://bank.test', () => new Response(), "Cannot reach 'bank.test:443'"],
    ['https://bank.test', () => 'text', 'to return a Response'],
    ['https://bank.test', () => JSON.parse('{'), 'service https://bank.test'],
  ])('fails the run for a mistake (%#)', async (origin, handler, message) => {
    const { violation } = await attempt({ a() {} }, async (world) => {
      world.serve(origin, handler as () => Response);
      await outcome(world.fetch('https://bank.test'));
    });
    expect(violation?.message).toContain(message);
  });
});

it('frees a run that ends with open HTTP connections', async () => {
  class Application {}
  const a = (): Application => {
    http.createServer((_request, response) => response.end()).listen(80);
    return new Application();
  };
  for (let run = 0; run < 6; run++) await passes({ a }, async (world) => void (await world.fetch('http://a')));
  expect(queryObjects(Application)).toBeLessThan(3);
});
