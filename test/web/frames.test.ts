/** Sends frames directly, to reach the states of a session that depend on timing with a real client. */
import { expect, it } from 'vitest';
import type { Api } from './api.fixture.ts';
import { Room } from './definitions.fixture.ts';
import { readUntil, serve, take } from './server.fixture.ts';

const LOG = { id: 1, verb: 'follow', group: 'room', name: 'events', key: 'a', input: [[{}], []] };
const FRAME = { session: 's', serial: 1, received: 0, operations: [LOG], closed: [], paused: [] };
const POST = { method: 'POST', headers: { authorization: 'ann', 'content-type': 'application/json' } };

const send = (gateway: Api, fields: object): Promise<Response> =>
  gateway.fetch(
    new Request('http://gateway/api/room/v2/rpc', { ...POST, body: JSON.stringify({ ...FRAME, ...fields }) }),
  );

const homeOf = (text: string) => /"home":"([^"]+)"/.exec(text)?.[1];

it('withholds the values that a polling session has buffered from a user whom another replica has revoked', async () => {
  const { system, gateway, createReplica, banned, clientOf, signal } = await serve();
  const other = createReplica();
  const home = homeOf(await (await send(gateway, { operations: [] })).text());
  await (await send(other, { home, serial: 2, hold: 20 })).text();
  banned.add('ann');
  other.disconnect('ann');
  await system.entity(Room, 'a').ask.say('secret');
  await take(clientOf('bob').room('a').follow.events({}, { signal }), 1);
  const text = await (await send(other, { home, serial: 3, hold: 5_000 })).text();
  expect([text.includes('secret'), text.includes('TROUPE_WEB_FORBIDDEN')]).toEqual([false, true]);
});

it('opens no stream for a frame that was authenticated before a disconnect', async () => {
  const { gateway } = await serve();
  async function* upload(): AsyncGenerator<Uint8Array> {
    gateway.disconnect('ann');
    yield Buffer.from(JSON.stringify(FRAME));
  }
  const init = { ...POST, body: ReadableStream.from(upload()), duplex: 'half' } as const;
  expect((await gateway.fetch(new Request('http://gateway/api/room/v2/rpc', init))).status).toBe(503);
});

it.each([
  [true, ['two', 'three']],
  [false, ['TROUPE_WEB_UNAVAILABLE']],
])('reads a log again after a cut only if the frame shows what arrived: %s', async (isResumed, expected) => {
  const { system, gateway } = await serve();
  for (const text of ['one', 'two', 'three']) await system.entity(Room, 'a').ask.say(text);
  const home = homeOf(await readUntil(await send(gateway, {}), '"three"'));
  const text = await readUntil(await send(gateway, { home, serial: 2, received: 2, isResumed }), '"three"');
  expect(text.match(/(?<=")(one|two|three|TROUPE_\w+)(?=")/g)).toEqual(expected);
});
