/**
 * Two users call and follow through two gateways with short-lived tokens, over HTTP and WebSockets. Connections are reset
 * and stall, and the server is killed, stopped and loses power, and its thread crashes. Each request goes to either
 * gateway. Run it with `npx troupe sim test/web/simulation.ts`.
 */
import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { type Client, type ClientOptions, createClient, type GatewayError } from 'troupe/client';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessWorld } from 'troupe/sim';
import { WebSocketServer } from 'ws';
import { type Api, startApi } from './api.fixture.ts';
import { Jobs } from './definitions.fixture.ts';
import { expecting, observedOfVisitors, VISITORS } from './simulated-visitors.fixture.ts';

const USERS = ['ann', 'bob'];
const POSTS = 8;
const TOTAL = USERS.length * POSTS;
const TOKEN_LIFETIME = 6_000;
const PORTS = [3000, 3001];
const GAP = 'TROUPE_WEB_STREAM_GAP';

const observed = () => ({
  ...observedOfVisitors(),
  /** The acknowledged posts, at the positions that their replies name. */
  posted: [] as string[],
  logs: USERS.map((): string[] => []),
  counts: USERS.map((): number[] => []),
  /** The live tokens of each follow. A token is the position of a post. */
  tokens: [] as number[][],
  /** The posts whose tokens were missed by a follow that was made before them. */
  missed: [] as number[],
  sums: [] as unknown[],
  jobs: [] as string[],
  /** The code that ended a stream whose token was not renewed. */
  staleEnd: '',
  repeats: 0,
  resumes: 0,
  renewals: 0,
  gaps: 0,
  continuations: 0,
  socketFrames: 0,
});

type World = ProcessWorld<{ server: Awaited<ReturnType<typeof main>> }, ReturnType<typeof observed>>;

/** An injected bug changes the clients' requests. */
type Rewrite = (body: string, headers: Headers) => string;

const anyOf = (...values: number[]): number => values[Math.floor(Math.random() * values.length)] as number;

/** Each start has other limits. The smaller budgets hold a few calls. */
async function main() {
  const system = await createSystem({ nodes: 1 });
  const limits = {
    callTimeout: anyOf(200, 2_000, 2_000),
    callsPerSecond: anyOf(4, 8, 200),
    waitingBytesPerUser: anyOf(8_000, 2 ** 24, 2 ** 24),
    waitingBytes: anyOf(20_000, 2 ** 26, 2 ** 26),
  };
  const isCheckHung = ({ name }: { name: string }): boolean =>
    name === 'hung' || (name === 'tokens' && Math.random() < 0.05);
  const api = await startApi(system, { directory: './data' }, limits, isCheckHung);
  const servers = [api.gateway, api.createReplica()].map((gateway, index) => {
    const server = createServer((request, response) => {
      request.headers.authorization ??= request.url?.split('?cookie=')[1] as string;
      gateway.handle(request, response);
    }).listen(PORTS[index]);
    gateway.acceptUpgrades(server, WebSocketServer);
    return server;
  });
  void system.whenEnded.then(({ kind }) => (kind === 'error' ? process.exit(1) : servers.map((each) => each.close())));
  return api;
}

const isIncreasing = (numbers: readonly number[]): boolean =>
  numbers.every((each, at) => each > (numbers[at - 1] ?? -1));

const equals = (actual: unknown, expected: unknown): true | string =>
  JSON.stringify(actual) === JSON.stringify(expected) ||
  `expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`;

const postsOf = (user: string, log: readonly string[]): number[] =>
  log.flatMap((post) => (post.startsWith(user) ? [Number(post.slice(user.length))] : []));

const simulation = defineProcessSimulation({
  name: 'web',
  observed,
  processes: { server: main },
  faults: { processes: { gapMax: 1_500, lengthMax: 500 }, connections: { stallMax: 1_000 }, broker: NO_BROKER_FAULTS },
  variesThresholds: true,
  safetyTicks: 5_000,
  livenessTicks: 200_000,
  run: (world) => run(world, (body) => body),
  always: {
    'no event arrives twice': ({ observed }) => observed.logs.every((log) => new Set(log).size === log.length),
    'a view only moves forward': ({ observed }) => observed.counts.every(isIncreasing),
    "a user's calls apply in the order in which they were made": ({ observed: { logs } }) =>
      logs.every((log) => USERS.every((user) => isIncreasing(postsOf(user, log)))) ||
      `the logs are ${logs.join(' and ')}`,
    'a rejected call does not apply after a later one': ({ observed }) => equals(observed.overtaken, []),
    'a call runs as the user who made it': ({ observed: { authors } }) =>
      authors.every((post) => /^(\w+): \1$/.test(post)) || `the posts are ${authors.join(', ')}`,
    'live tokens have no gap without an error': ({ observed }) =>
      observed.tokens.every((tokens) => tokens.every((token, at) => token - at === tokens[0])) ||
      `the tokens are ${observed.tokens.join(' and ')}`,
    'a follow sees what a later call causes': ({ observed }) => equals(observed.missed, []),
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
    'live tokens continue after a lost connection': ({ observed }) => observed.continuations > 0,
    'a gap is reported': ({ observed }) => observed.gaps > 0,
    'a frame is sent on a socket': ({ observed }) => observed.socketFrames > 0,
    'a call fails because the user has changed': ({ observed }) => observed.userChanges > 0,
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
  bug('no-request-id', 'a retry has a new request id', (body) => body.replaceAll('"requestId":"', `$&${Date.now()}`)),
  bug('no-gap', 'a new session is not told that a stream had begun', (body) =>
    body.replaceAll('"isRepeat":true', '"isRepeat":false'),
  ),
  bug('reordered', 'the operations of a frame are reversed', (body) => {
    const frame: { operations: { id: number; verb: string }[] } = JSON.parse(body);
    const operations = frame.operations.toReversed().map((each, at) => ({ ...each, id: frame.operations[at]?.id }));
    const isSafe = operations.every(({ verb }) => verb === 'ask');
    return isSafe ? JSON.stringify({ ...frame, operations }) : body;
  }),
  bug('no-user', "a frame does not name the client's user", (body) => body.replaceAll('"user"', '"ignored"')),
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
    world.pick('visitor', VISITORS)(world, (user, headers, cookie) => connect(world, rewrite, user, headers, cookie)),
    ...USERS.flatMap((user, index) => {
      const client = clientOf(world, user, rewrite, true);
      const posting = post(world, client, user);
      return [posting, browse(world, client, posting), work(world, client, user), ...follow(world, client, index)];
    }),
  ]);
  while (observed.jobs.length === 0) {
    await world.sleep(500);
    const jobs = await world.call('server', ({ queues }) => Array.fromAsync(queues.messages(Jobs))).catch(() => []);
    observed.jobs = jobs.map(({ payload }) => payload);
  }
}

function clientOf(world: World, user: string, rewrite: Rewrite, renews: boolean): Client<Api> {
  let authorization = `${user} ${Date.now() + world.choose('first token', TOKEN_LIFETIME)}`;
  return connect(world, rewrite, user, ({ isRejected }) => {
    if (isRejected && renews) {
      world.observed.renewals++;
      // A renewed token outlasts any jump of the server's clock.
      authorization = user;
    }
    return { authorization };
  });
}

/** A query parameter takes the role of a cookie, which the browser adds to requests and upgrades. */
function connect(
  world: World,
  rewrite: Rewrite,
  user: string,
  headers: NonNullable<ClientOptions['headers']>,
  cookie?: () => string,
): Client<Api> {
  const { observed } = world;
  const route = (url: string): string =>
    url.replace('3000', `${world.pick('replica', PORTS)}`) + (cookie ? `?cookie=${cookie()}` : '');
  let losses = world.choose('lost responses', 3);
  return createClient<Api>({
    url: 'http://server:3000/api',
    user,
    timeout: 300_000,
    ...(world.choose('transport', 2) === 1 && { WebSocket: socketClass(world, route) }),
    headers,
    async fetch(request, init) {
      const headers = new Headers(request.headers);
      const body = rewrite(await request.text(), headers);
      if (body.includes('"isRepeat":true')) observed.repeats++;
      if (/"events"[^{]*"cursor"/.test(body)) observed.resumes++;
      const response = await fetch(route(request.url), { ...init, method: 'POST', headers, body });
      if (losses === 0 || world.choose('lose a response', 2) === 0) return response;
      losses--;
      await world.sleep(world.choose('time until the reset', 1_000));
      throw new TypeError('The proxy lost the response.');
    },
  });
}

const socketClass = (world: World, route: (url: string) => string) =>
  class extends WebSocket {
    constructor(url: string, protocols: string[]) {
      super(route(url), protocols);
    }

    override send(frame: string): void {
      world.observed.socketFrames++;
      super.send(frame);
    }
  };

/** Posts without waiting for the answers. Some posts come right after a new follow, or after a call that fails. */
async function post(world: World, client: Client<Api>, user: string): Promise<void> {
  const room = client.room('lobby');
  const pending: Promise<unknown>[] = [];
  const hungAt = world.choose('hung check', 4 * POSTS) - 1;
  for (let index = 0; index < POSTS; index++) {
    if (world.choose('burst', 2) === 1) await world.sleep(world.choose('pause', 1_500));
    const before = world.pick('before a post', ['nothing', 'follow', 'refusal']);
    const reply = Promise.withResolvers<number>();
    if (before === 'follow') pending.push(readTokens(world, room, reply.promise));
    if (before === 'refusal') pending.push(room.ask.fail(true).catch(expecting('TROUPE_REFUSED')));
    if (index === hungAt) pending.push(room.ask.hung().catch(expecting('TROUPE_WEB_UNAVAILABLE')));
    reply.resolve(room.ask.say(`${user}${index}`));
    pending.push(
      reply.promise.then((count) => {
        world.observed.posted[count - 1] = `${user}${index}`;
        world.completed();
      }),
    );
  }
  await Promise.all(pending);
}

/** Reads live tokens until it has that of a later post, and then for a while longer. */
async function readTokens(world: World, room: ReturnType<Client<Api>['room']>, reply: Promise<number>): Promise<void> {
  const { observed } = world;
  const tokens: number[] = [];
  let wasCut = false;
  const live = room.follow.tokens(undefined, {
    onStatus: (status) => (wasCut ||= status === 'reconnecting' && tokens.length > 0),
  });
  const arrived = Promise.withResolvers<void>();
  let [position, hasGap] = [Infinity, false];
  observed.tokens.push(tokens);
  async function read(): Promise<void> {
    for await (const token of live) {
      if (tokens.push(token) && wasCut) observed.continuations++;
      if (token >= position) arrived.resolve();
    }
  }
  const reading = read().catch((error: unknown) => {
    expecting(GAP)(error);
    hasGap = true;
    observed.gaps++;
  });
  position = await reply;
  if (!tokens.some((token) => token >= position)) await Promise.race([arrived.promise, reading]);
  await Promise.race([world.sleep(world.choose('reading time', 4_000)), reading]);
  await live.return();
  await reading;
  if (!hasGap && !tokens.includes(position)) observed.missed.push(position);
}

/** Opens and closes other follows, as a page does whose components come and go. */
async function browse(world: World, client: Client<Api>, posting: Promise<void>): Promise<void> {
  for (let step = 0; step < 4; step++) {
    const { follow } = client.room(world.pick('room', ['lobby', 'other']));
    const values = world.choose('feed', 2) === 0 ? follow.count() : follow.events({ last: 1 });
    const reading = Array.fromAsync<unknown>(values);
    await Promise.race([world.sleep(world.choose('visit', 1_500)), posting, reading]);
    await values.return();
    await reading;
  }
}

async function work(world: World, client: Client<Api>, user: string): Promise<void> {
  await world.sleep(world.choose('pause', 3_000));
  const { ask, follow } = client.sum(`${user}:run`);
  const calls = [client.job('job').ask.add(user), ask.begin(2), ask.add(1), ask.add(10)];
  const [progress] = await Promise.all([Array.fromAsync(follow.progress()), ...calls]);
  world.observed.sums.push(progress.at(-1)?.output);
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
