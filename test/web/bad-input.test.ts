/** A loopback gateway with a small heap gets malformed input and abandoned sessions, while another user follows and calls. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { createClient } from 'troupe/client';
import { RandomChooser } from 'troupe/sim';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { repetitions } from '../repetitions.ts';
import type { Api } from './api.fixture.ts';
import { readUntil } from './server.fixture.ts';

const PATH = '/api/room/v2/rpc';
const SEEDS = [...Array(repetitions(8)).keys()];
const LOG = { id: 1, verb: 'follow', group: 'room', name: 'events', key: 'a', input: [[{}], []] };
const FRAME = { session: 's', serial: 1, received: 0, hold: 0, operations: [LOG], closed: [], paused: [] };
/** No field of a frame takes one of these. */
const WRONG = [null, -1, 0.5, 1e300, true, {}, { length: 1e9 }];

let child: ChildProcess;
let [port, output] = [0, ''];
let tokens: AsyncIterator<number>;
let room: ReturnType<ReturnType<typeof createClient<Api>>['room']>;

beforeAll(async () => {
  child = fork(new URL('./process.fixture.ts', import.meta.url), {
    execArgv: ['--max-old-space-size=160'],
    silent: true,
  });
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (text) => (output += text));
  [port] = await once(child, 'message');
  const url = `http://127.0.0.1:${port}/api`;
  room = createClient<Api>({ url, user: 'ann', headers: { authorization: 'ann' } }).room('a');
  tokens = room.follow.tokens();
  await room.ask.echo('');
}, 120_000);

async function expectServed(): Promise<void> {
  expect(output).toBe('');
  expect(await room.ask.say('x')).toBe((await tokens.next()).value);
}

afterEach(expectServed);

afterAll(async () => {
  await tokens?.return?.();
  child.kill('SIGKILL');
});

function picker(seed: number): <T>(...values: T[]) => T {
  const random = new RandomChooser(seed);
  return (...values) => values[random.choose('', values.length)] as never;
}

const frameWith = (fields: object): string => JSON.stringify({ ...FRAME, ...fields });

const post = (body: string, authorization = 'eve'): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}${PATH}`, {
    method: 'POST',
    headers: { authorization, 'content-type': 'application/json' },
    body,
  });

/** Resolves with the first error code that the gateway sends, or with 'closed'. */
async function sendOnSocket(data: string | Uint8Array): Promise<string> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}${PATH}`, { headers: { authorization: 'eve' } }).on(
    'error',
    () => {},
  );
  await once(socket, 'open');
  socket.send(data);
  return await new Promise<string>((resolve) =>
    socket
      .on('close', () => resolve('closed'))
      .on('message', (text) => /TROUPE_\w+|receipt/.exec(String(text))?.map(resolve)),
  ).finally(() => socket.terminate());
}

it.each(SEEDS)('rejects malformed frames: seed %i', async (seed) => {
  const pick = picker(seed);
  for (let step = 0; step < 25; step++) {
    const json = pick(
      frameWith({ [pick(...Object.keys(FRAME), 'home', 'user')]: pick(...WRONG) }),
      frameWith({ operations: [{ ...LOG, [pick(...Object.keys(LOG), 'cursor', 'timeout')]: pick(...WRONG) }] }),
      frameWith({ [pick('operations', 'closed', 'paused')]: [pick(...WRONG)] }),
      frameWith({}).slice(0, pick(0, 1, 40, -1)),
      frameWith({}).replace('{}', '['.repeat(50_000) + ']'.repeat(50_000)),
    );
    expect(await (await post(json)).text()).toMatch(/TROUPE_WEB_(REQUEST_INVALID|TOO_LARGE)/);
    expect(await sendOnSocket(JSON.stringify({ i: '1', p: { b: { json } } }))).toMatch(/REQUEST_INVALID|TOO_LARGE/);
    const wrong = pick(...WRONG);
    const envelope = pick<unknown>(
      wrong,
      { i: wrong, p: { b: { json } } },
      { i: '1', t: 3, p: wrong },
      { i: '1', p: { b: { json: wrong } } },
    );
    expect(
      await sendOnSocket(pick<string | Uint8Array>(JSON.stringify(envelope), Buffer.alloc(pick(0, 9, 2 ** 22), 255))),
    ).toBe('closed');
  }
});

it.each(SEEDS)('keeps its invariants under well-formed frames in any order: seed %i', async (seed) => {
  const pick = picker(seed);
  const routes = [
    {},
    { name: 'count', input: [[], []] },
    { name: 'tokens', input: [[], []] },
    { verb: 'ask', name: 'echo' },
    { verb: 'ask', name: 'pin' },
    { verb: '' },
    { input: [0, 0] },
    { cursor: '?' },
    { key: 'k'.repeat(999) },
  ];
  let [received, receipts] = [0, 0];
  for (let step = 3; step < 60; step++) {
    const near = (): number => step - pick(0, 0, 0, 1, 3);
    const operations = [near(), near()].map((id) => ({
      ...LOG,
      id,
      requestId: `${id}`,
      isRepeat: pick(true, false),
      ...pick<object>(...routes),
    }));
    const state = {
      serial: near(),
      received: pick(received, received, received, 0, 1e9),
      isResumed: pick(true, false),
      hold: pick(0, 20),
    };
    const response = await post(
      frameWith({ session: `${seed}`, ...state, operations, closed: [near()], paused: [near()] }),
    );
    const text = await readUntil(response, pick('receipt', 'isLast'));
    expect(text).toMatch(/^data: {"(receipt|isLost)"/);
    if (text.includes('receipt')) receipts++;
    received = Number(/"updates":\[\[(\d+)/.exec(text)?.[1] ?? received);
    if (step % 5 === 0) await expectServed();
  }
  expect(receipts).toBeGreaterThan(10);
});

it.each(SEEDS)('rejects malformed upgrades: seed %i', async (seed) => {
  const pick = picker(seed);
  const valid = `GET ${PATH} HTTP/1.1\r\nhost: gateway\r\nconnection: upgrade\r\nupgrade: websocket\r\nauthorization: eve\r\nsec-websocket-version: 13\r\nsec-websocket-key: ${'A'.repeat(22)}==\r\n\r\n`;
  /** Resolves with the start of the response, or with nothing if the connection closes first. */
  function upgrade(text: string): Promise<string> {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.write(text);
    return new Promise<string>((resolve) =>
      socket.on('data', (data) => resolve(String(data))).on('close', () => resolve('')),
    ).finally(() => socket.destroyed || socket.resetAndDestroy());
  }
  expect(await upgrade(valid)).toContain(' 101 ');
  for (let step = 0; step < 40; step++) {
    const text = pick(
      `GET /page HTTP/1.1\r\nhost: gateway\r\n\r\n${valid}`,
      valid.replace(
        new RegExp(`${pick('host', 'authorization', 'sec-websocket-key', 'sec-websocket-version')}: .*\r\n`),
        '',
      ),
      valid.replace(
        pick('GET', '13', '==', 'websocket', 'HTTP/1.1', PATH),
        pick('', 'POST', '%', '\0', 'x'.repeat(20_000)),
      ),
      valid.replace('authorization: eve', `sec-websocket-protocol: troupe.v2.${pick('0d0a', '00', '61,,', '61 61')}`),
      valid.replace('host', `${pick('content-length: 9', 'transfer-encoding: chunked', 'origin: null')}\r\nhost`),
    );
    expect(await upgrade(text), text.slice(0, 300)).toMatch(/^(HTTP\/1.1 4|$)/);
  }
});

/** Opens 40 sessions and cuts each after its first value. Returns a function that resumes one. */
async function abandon(user: string, route: object, value: string) {
  const fields = { hold: undefined, operations: [{ ...LOG, input: [[], []], ...route }] };
  let home: string | undefined;
  for (let tab = 0; tab < 40; tab++) {
    const text = await readUntil(await post(frameWith({ ...fields, session: `${tab}` }), user), value);
    home = /"home":"([^"]+)"/.exec(text)?.[1];
  }
  return async (tab: number) =>
    await readUntil(
      await post(frameWith({ ...fields, session: `${tab}`, home, serial: 2, isResumed: true }), user),
      value,
    );
}

it('keeps no views for tabs that have left', async () => {
  const resume = await abandon('cat', { name: 'page' }, '   ');
  for (let edit = 0; edit < 3; edit++) await expectServed();
  const counts = room.follow.count();
  const { value: latest } = await counts.next();
  await counts.return();
  expect((await resume(0)).match(/\d+’/g)).toEqual([`${latest}’`]);
});

it("ends a user's oldest abandoned sessions when their handlers' streams exceed the budget", async () => {
  const resume = await abandon('bob', { verb: 'stream', name: 'flood', key: 'b' }, 'xxx');
  expect(await resume(39)).toContain('xxx');
  expect(await resume(0)).toContain('isLost');
});
