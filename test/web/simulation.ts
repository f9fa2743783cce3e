/**
 * Two users call and follow through the gateway with short-lived tokens, while connections are reset and stall, and the
 * server is killed, stopped and loses power, and its thread crashes. Run it with `npx troupe sim test/web/simulation.ts`.
 */
import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { type Client, createClient, GatewayError } from 'troupe/client';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessWorld } from 'troupe/sim';
import { type Api, startApi } from './api.fixture.ts';
import { Jobs } from './definitions.fixture.ts';

const USERS = ['ann', 'bob'];
const POSTS = 6;
const TOTAL = USERS.length * POSTS;
const TOKEN_LIFETIME = 6_000;

const observed = () => ({
  /** The acknowledged posts, at the positions that their replies name. */
  posted: [] as string[],
  logs: USERS.map((): string[] => []),
  counts: USERS.map((): number[] => []),
  sums: [] as unknown[],
  jobs: [] as string[],
  /** The code that ended a stream whose token was not renewed. */
  staleEnd: '',
  repeats: 0,
  resumes: 0,
  renewals: 0,
});

type World = ProcessWorld<{ server: Awaited<ReturnType<typeof main>> }, ReturnType<typeof observed>>;

/** An injected bug changes the clients' requests. */
type Rewrite = (body: string, headers: Headers) => string;

async function main() {
  const system = await createSystem({ nodes: 1 });
  const api = await startApi(system, { directory: './data' }, { callTimeout: 2_000 });
  const server = createServer(api.gateway.handle).listen(3000);
  void system.whenEnded.then(({ kind }) => (kind === 'error' ? process.exit(1) : server.close()));
  return api;
}

const equals = (actual: unknown, expected: unknown): true | string =>
  JSON.stringify(actual) === JSON.stringify(expected) ||
  `expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`;

const simulation = defineProcessSimulation({
  name: 'web',
  observed,
  processes: { server: main },
  faults: { processes: { gapMax: 1_500, lengthMax: 500 }, connections: { stallMax: 1_000 }, broker: NO_BROKER_FAULTS },
  safetyTicks: 5_000,
  livenessTicks: 200_000,
  run: (world) => run(world, (body) => body),
  always: {
    'no event arrives twice': ({ observed }) => observed.logs.every((log) => new Set(log).size === log.length),
    'a view only moves forward': ({ observed }) =>
      observed.counts.every((counts) => counts.every((count, index) => count > (counts[index - 1] ?? -1))),
  },
  finally: {
    'each user has every post, in order': ({ observed: { logs, posted } }) => equals(logs, [posted, posted]),
    'each run has each event once': ({ observed }) => equals(observed.sums, [11, 11]),
    'each job is stored once': ({ observed }) => equals(observed.jobs.toSorted(), USERS),
    'a stream ends with its token': ({ observed }) => equals(observed.staleEnd, 'TROUPE_WEB_UNAUTHENTICATED'),
  },
  sometimes: {
    'a call is repeated after an unknown outcome': ({ observed }) => observed.repeats > 0,
    'a stream resumes from a cursor': ({ observed }) => observed.resumes > 0,
    'a token is renewed': ({ observed }) => observed.renewals > 0,
    'the server loses power': ({ exits }) => exits.some(({ reason }) => reason === 'power-loss'),
    'the server stops gracefully': ({ exits }) => exits.some(({ reason }) => reason === 'stopped'),
  },
});

export default simulation;

const bug = (id: string, what: string, rewrite: Rewrite) => ({
  id,
  what,
  inject: (): typeof simulation => ({ ...simulation, run: (world) => run(world, rewrite) }),
});

export const bugs = [
  bug('no-request-id', 'a retry has no request id', (body) => body.replace('"requestId"', '"ignored"')),
  bug('no-cursor', 'a stream reconnects without its cursor', (body) => body.replaceAll('"cursor"', '"ignored"')),
  bug('no-expiry', 'the server does not learn when a token expires', (body, headers) => {
    headers.set('authorization', headers.get('authorization')?.split(' ')[0] as string);
    return body;
  }),
];

async function run(world: World, rewrite: Rewrite): Promise<void> {
  const { observed } = world;
  const stale = clientOf(world, 'eve', rewrite, false).room('other').follow.count();
  await Promise.all([
    Array.fromAsync(stale).catch(({ code }: GatewayError) => {
      observed.staleEnd = code;
    }),
    ...USERS.flatMap((user, index) => {
      const client = clientOf(world, user, rewrite, true);
      return [post(world, client, user), work(world, client, user), ...follow(world, client, index)];
    }),
  ]);
  while (observed.jobs.length === 0) {
    await world.sleep(500);
    const jobs = await world.call('server', ({ queues }) => Array.fromAsync(queues.messages(Jobs))).catch(() => []);
    observed.jobs = jobs.map(({ payload }) => payload);
  }
}

function clientOf(world: World, user: string, rewrite: Rewrite, renews: boolean): Client<Api> {
  const { observed } = world;
  let authorization = `${user} ${Date.now() + world.choose('first token', TOKEN_LIFETIME)}`;
  return createClient<Api>({
    url: 'http://server:3000/api',
    timeout: 20_000,
    headers({ isRejected }) {
      if (isRejected && renews) {
        observed.renewals++;
        // A renewed token outlasts any jump of the server's clock.
        authorization = user;
      }
      return { authorization };
    },
    async fetch(request, init) {
      const headers = new Headers(request.headers);
      const body = rewrite(await request.text(), headers);
      if (body.includes('"isRepeat":true')) observed.repeats++;
      if (renews && body.includes('"cursor"')) observed.resumes++;
      return await fetch(request.url, { ...init, method: 'POST', headers, body });
    },
  });
}

/** Repeats a call that has used up its timeout, as the guide advises. */
async function repeat<T>(world: World, call: (options: { requestId?: string }) => Promise<T>): Promise<T> {
  for (let options = {}; ; )
    try {
      const reply = await call(options);
      world.completed();
      return reply;
    } catch (error) {
      if (!(error instanceof GatewayError) || error.kind === 'failed' || error.kind === 'invalid') throw error;
      options = { ...options, ...error.data };
    }
}

async function post(world: World, client: Client<Api>, user: string): Promise<void> {
  for (let index = 0; index < POSTS; index++) {
    await world.sleep(world.choose('pause', 800));
    const count = await repeat(world, (options) => client.room('lobby').ask.post(`${index}`, options));
    world.observed.posted[count - 1] = `${user}: ${index}`;
  }
}

async function work(world: World, client: Client<Api>, user: string): Promise<void> {
  await world.sleep(world.choose('pause', 3_000));
  await repeat(world, (options) => client.job('job').ask.add(user, options));
  const { ask, follow } = client.sum(`${user}:run`);
  await repeat(world, (options) => ask.begin(2, options));
  const progress = Array.fromAsync(follow.progress());
  for (const number of [1, 10]) await repeat(world, (options) => ask.add(number, options));
  world.observed.sums.push((await progress).at(-1)?.output);
}

function follow({ observed: { logs, counts } }: World, client: Client<Api>, index: number): Promise<void>[] {
  const room = client.room('lobby').follow;
  async function readEvents(): Promise<void> {
    for await (const { event } of room.events()) if (logs[index]?.push(event) === TOTAL) return;
  }
  async function readView(): Promise<void> {
    for await (const count of room.count()) if (counts[index]?.push(count) && count >= TOTAL) return;
  }
  return [readEvents(), readView()];
}
