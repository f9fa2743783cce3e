/** Runs the chat server in a child process. Users chat, one room crashes, and the server stops on SIGTERM. */

import assert from 'node:assert/strict';
import { on, once } from 'node:events';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import { startProcess } from '../chat/server-process.ts';
import '../textbook/outlive-reader.ts';

await using server = await startProcess([join(import.meta.dirname, 'server.ts')]);

const ann = await connect('tea', 'ann');
ann.say('Hello.');
assert.deepEqual(await ann.read(1), ['ann: Hello.']);

const bob = await connect('tea', 'bob');
bob.say('Hello, Ann.');
assert.deepEqual(await bob.read(2), ['ann: Hello.', 'bob: Hello, Ann.']);
assert.deepEqual(await ann.read(1), ['bob: Hello, Ann.']);
console.log('Bob got the history, and both got the new line.');

const teas = ['assam', 'oolong', 'sencha'];
for (const tea of teas) bob.say(`@bot ${tea}`);
const lines = await ann.read(2 * teas.length);
assert.deepEqual(lines.filter((line) => line.startsWith('bot:')).sort(), ['bot: ASSAM', 'bot: OOLONG', 'bot: SENCHA']);
assert.deepEqual(await bob.read(lines.length), lines);
console.log('The bot answered three questions, at most two at a time.');

for (let round = 0; round < 5; round++) {
  const eve = await connect('coffee', 'eve');
  eve.say('Anyone here?');
  assert.deepEqual(await eve.read(1), ['eve: Anyone here?']);
  eve.say('/crash');
  assert.equal(await eve.closed, 1012);
}
ann.say('Still here.');
assert.deepEqual(await bob.read(1), ['ann: Still here.']);
console.log('Another room crashed five times and restarted empty. This room kept its readers.');

assert.equal(await server.kill('SIGTERM'), 0);
assert.deepEqual([await ann.closed, await bob.closed], [1001, 1001]);
console.log('On SIGTERM, the server closed its sockets, drained, and exited with code 0.');

async function connect(room: string, user: string) {
  const socket = new WebSocket(new URL(`/${room}?user=${user}`, server.url));
  const messages = on(socket, 'message', { close: ['close'] });
  const closed = once(socket, 'close').then(([code]) => code);
  await once(socket, 'open');
  return {
    closed,
    say: (text: string) => socket.send(text),
    read: (count: number) => Array.fromAsync({ length: count }, async () => String((await messages.next()).value?.[0])),
  };
}
