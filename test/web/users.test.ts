/** Random runs of calls, sign-ins and faults, compared with a plain list of the calls in the order in which they were made. */
import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { type ClientOptions, createClient, type GatewayError } from 'troupe/client';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { allUp, simulateProcesses } from '../simulate.ts';
import { type Api, startApi } from './api.fixture.ts';

const URL = 'http://server:3000/api';
const CREDENTIALS = ['token', 'token for each request', 'cookie', 'token from a prompt'] as const;
const FAULTS = ['none', 'none', 'none', 'unavailable', 'lost response', 'delay'] as const;
const USERS = ['u0', 'u1'] as const;
const CALLS = 8;

interface Call {
  /** What the log shows if it runs as the user who made it. */
  readonly line: string;
  readonly user: string;
  outcome?: 'applied' | 'unknown' | 'failed';
}

async function server() {
  const api = await startApi(await createSystem({ nodes: 'inline' }), 'memory');
  createServer((request, response) => {
    request.headers.authorization ??= request.headers.cookie as string;
    api.gateway.handle(request, response);
  }).listen(3000);
}

/** The log has the applied calls once, each user's in order, and no call that has failed. */
async function expectLogOf(calls: readonly Call[]): Promise<void> {
  const reader = createClient<Api>({ url: URL, user: 'reader', headers: { authorization: 'reader' } }).room('a');
  const count = await reader.ask.post('end');
  const log: string[] = [];
  for await (const { event } of reader.follow.events()) if (log.push(event) === count) break;
  log.pop();
  const expected = calls.filter(
    ({ outcome, line }) => outcome === 'applied' || (outcome === 'unknown' && log.includes(line)),
  );
  expect(log.toSorted()).toEqual(expected.map(({ line }) => line).sort());
  for (const user of new Set(calls.map((call) => call.user))) {
    const applied = calls.filter((call) => call.user === user && call.outcome === 'applied').map(({ line }) => line);
    expect(log.filter((line) => applied.includes(line))).toEqual(applied);
  }
}

function play(credentials: (typeof CREDENTIALS)[number], seed: number): Promise<unknown> {
  const setup = { seed, processes: { server }, nodeApis: 'simulate', safetyTicks: 600_000 } as const;
  return simulateProcesses(setup, async (world) => {
    await allUp(world);
    let [signedIn, serial, faults, throws] = ['u0', 0, 4, 0];
    /** The tokens up to this serial have been revoked. */
    let revoked = -1;
    let cached = 'u0 Infinity 0';
    const headers: ClientOptions['headers'] = ({ isRejected }) => {
      if (throws-- > 0) throw new Error('The token service is down.');
      if (credentials === 'cookie') return {};
      const token = `${signedIn} Infinity ${credentials === 'token for each request' ? ++serial : serial}`;
      if (isRejected || credentials !== 'token from a prompt') cached = token;
      return { authorization: cached };
    };
    const clientOf = (user: string | undefined) =>
      createClient<Api>({
        url: URL,
        headers,
        user: user as string,
        async fetch(request, init) {
          const sent = new Headers(request.headers);
          if (credentials === 'cookie') sent.set('cookie', signedIn);
          const body = await request.text();
          const fault = faults > 0 ? world.pick('fault', FAULTS) : 'none';
          if (fault !== 'none') faults--;
          if (fault === 'delay') await world.sleep(world.choose('delay', 300));
          if (fault === 'unavailable') return new Response(null, { status: 503 });
          if (Number(sent.get('authorization')?.split(' ')[2]) <= revoked) return new Response(null, { status: 401 });
          const response = await fetch(request.url, { ...init, method: 'POST', headers: sent, body });
          if (fault === 'lost response') throw new TypeError('reset');
          return response;
        },
      }).room('a');

    // A program that does not name its user must get an error, or else be as safe.
    const unnamed = await Promise.try(() => clientOf(undefined)).catch(() => undefined);
    const clients = { u0: unnamed ?? clientOf('u0'), u1: unnamed ?? clientOf('u1') };
    const mayThrow = world.choose('token service', 2) === 1;
    const calls: Call[] = [];
    const pending: Promise<unknown>[] = [];
    let lastSignIn = 0;
    async function signIn(index: number): Promise<void> {
      // The browser reads its cookie in a later task than the call's.
      await world.sleep(1 + world.choose('time until the sign-in', 100));
      [signedIn, revoked, lastSignIn] = [world.pick('user', USERS), serial++, index];
    }
    for (let index = 0; index < CALLS; index++) {
      if (world.choose('sign in', 3) === 2) await signIn(index);
      const user = signedIn as keyof typeof clients;
      const call: Call = { user, line: `${user}: ${index}` };
      throws = mayThrow ? Number(world.choose('throw', 4) === 3) : 0;
      const reply = clients[user].ask.post(`${index}`);
      calls.push(call);
      pending.push(
        reply.then(
          () => (call.outcome = 'applied'),
          ({ kind }: GatewayError) => (call.outcome = kind === 'outcome-unknown' ? 'unknown' : 'failed'),
        ),
      );
      const pause = world.pick('pause', ['none', 'short', 'answer']);
      if (pause !== 'none') await (pause === 'short' ? world.sleep(world.choose('time', 200)) : pending.at(-1));
    }
    await Promise.all(pending);

    await expectLogOf(calls);
    expect(calls.slice(lastSignIn).filter(({ outcome }) => outcome !== 'applied')).toEqual([]);
  });
}

it.each(CREDENTIALS)(
  'runs a call with a %s once, in order and as its user, unless that user has signed out',
  async (credentials) => {
    for (let seed = 0; seed < repetitions(40); seed++) await play(credentials, seed);
  },
);
