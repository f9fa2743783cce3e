/** Random runs in which a user loses a permission without a `disconnect`, while following two groups through two replicas. */
import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { createClient } from 'troupe/client';
import { startEntities } from 'troupe/entity';
import { createGateway } from 'troupe/web';
import { expect, it } from 'vitest';
import { WebSocketServer } from 'ws';
import { z } from 'zod';
import { repetitions } from '../repetitions.ts';
import { allUp, simulateProcesses } from '../simulate.ts';
import { Room } from './definitions.fixture.ts';

/** What rejects the user, and the code that a stream of the group `staff` then ends with. */
const LOSSES = {
  authenticate: 'TROUPE_WEB_UNAUTHENTICATED',
  authorize: 'TROUPE_WEB_FORBIDDEN',
  guard: 'TROUPE_WEB_FORBIDDEN',
};

async function server() {
  const system = await createSystem({ nodes: 'inline' });
  await startEntities(system, { entities: [Room], storage: 'memory' });
  const lost = new Set<string>();
  const gateways = [3000, 3001].map((port) => {
    const gateway = createGateway(system, {
      authenticate: () => (lost.has('authenticate') ? undefined : { id: 'ann' }),
      routes(expose) {
        const routesOf = (authorize: () => boolean) => {
          const room = expose.entity(Room, authorize);
          return { say: room.ask('say', z.string()), tokens: room.follow('tokens') };
        };
        return { open: routesOf(() => true), staff: routesOf(() => !lost.has('authorize')) };
      },
    });
    const listener = createServer((request, response) => {
      if (lost.has('guard') && request.url?.startsWith('/api/staff/')) response.writeHead(403).end();
      else gateway.handle(request, response);
    });
    gateway.acceptUpgrades(listener.listen(port), WebSocketServer);
    return gateway;
  });
  return { system, lost, gateways };
}

type Api = Awaited<ReturnType<typeof server>>['gateways'][number];

/** Reads a plain stream as the client would. */
async function* plainTokens(url: string): AsyncGenerator<number> {
  for await (const chunk of (await fetch(url)).body ?? [])
    for (const [, data = ''] of String(Buffer.from(chunk)).matchAll(/^data: (.*)/gm))
      if (data.startsWith('{')) throw JSON.parse(data);
      else yield Number(data);
}

const CASES = Object.entries(LOSSES).flatMap(([loss, code]) =>
  // A plain stream passes middleware only once.
  ['http', 'socket', ...(loss === 'guard' ? [] : ['plain'])].map((transport) => ({ loss, code, transport })),
);

it.each(CASES)(
  'ends a stream on $transport within a minute after $loss rejects it',
  async ({ loss, code, transport }) => {
    for (let seed = 0; seed < repetitions(10); seed++)
      await simulateProcesses(
        { seed, processes: { server }, nodeApis: 'simulate', safetyTicks: 600_000 },
        async (world) => {
          await allUp(world);
          let requests = 0;
          const alternates = world.choose('round robin', 2) === 1;
          const route = (url: string): string =>
            url.replace('3000', `${3000 + (alternates ? requests++ % 2 : world.choose('replica', 2))}`);
          const renewals: boolean[] = [];
          const client = createClient<Api>({
            url: 'http://server:3000/api',
            user: 'ann',
            headers({ isRejected }) {
              renewals.push(isRejected);
              return { authorization: 'ann' };
            },
            fetch: async (request, init) =>
              await fetch(route(request.url), {
                ...init,
                method: 'POST',
                headers: request.headers,
                body: await request.text(),
              }),
            ...(transport === 'socket' && {
              WebSocket: class extends WebSocket {
                constructor(url: string, protocols: string[]) {
                  super(route(url), protocols);
                }
              },
            }),
          });
          const stop = new AbortController();
          const statuses: string[] = [];
          const options = { signal: stop.signal, onStatus: (status: string) => void statuses.push(status) };
          const seen = { open: [] as number[], staff: [] as number[] };
          const ends: Record<string, string> = {};
          for (const group of world.pick('order', [
            ['open', 'staff'],
            ['staff', 'open'],
          ] as const)) {
            const tokens =
              transport === 'plain' && group === 'staff'
                ? plainTokens('http://server:3000/api/staff/a/tokens')
                : client[group]('a').follow.tokens(undefined, options);
            Array.fromAsync(tokens, (token) => seen[group].push(token)).catch((error) => (ends[group] = error.code));
          }
          await world.sleep(1_000);
          const said: number[] = [];
          const say = async () =>
            said.push(await world.call('server', ({ system }) => system.entity(Room, 'a').ask.say('x')));

          for (let step = 0; step < 4; step++) {
            await world.sleep(world.choose('seconds', 60) * 1_000);
            // Two groups lead to one entity, and their calls keep their order.
            const groups = Array.from({ length: world.choose('calls', 4) }, () =>
              world.pick('group', ['open', 'staff'] as const),
            );
            said.push(...(await Promise.all(groups.map((group) => client[group]('a').ask.say('x')))));
            await say();
          }
          await world.sleep(1_000);
          expect(said).toEqual(said.map((_, index) => index + 1));
          expect([seen, ends]).toEqual([{ open: said, staff: said }, {}]);
          expect([statuses.includes('reconnecting'), renewals.includes(true)]).toEqual([false, false]);

          await world.call('server', ({ lost }) => void lost.add(loss));
          await world.sleep(60_100);
          await say();
          await world.sleep(5_000);
          expect(seen.staff).toEqual(said.slice(0, -1));
          expect(ends).toEqual({ staff: code, ...(loss === 'authenticate' && { open: code }) });
          if (loss !== 'authenticate') expect(seen.open).toEqual(said);
          stop.abort();
        },
      );
  },
);
