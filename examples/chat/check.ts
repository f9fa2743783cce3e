/** Posts messages, kills the server with SIGKILL, starts it again and checks the history. */
import assert from 'node:assert/strict';
import { on, once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import type { ClientFrame, ServerFrame } from './connection.ts';
import { startServer } from './server-process.ts';

const MESSAGES = 20;

export async function check(): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-chat-'));
  const posts = Array.from({ length: MESSAGES }, (_, n) => ({ id: `id-${n}`, author: 'ann', text: `message ${n}` }));
  const texts = posts.map(({ text }) => text);

  await using first = await startServer(directory.path);
  const [ann, bob] = await Promise.all([enter(first.url, 'lobby'), enter(first.url, 'lobby')]);
  for (const post of posts) await ann.post(post);
  assert.deepEqual(await bob.read(MESSAGES), texts);
  await first.kill('SIGKILL');
  console.log(`Posted ${MESSAGES} messages, which a second client received. Killed the server with SIGKILL.`);

  await using second = await startServer(directory.path);
  const [again, other] = await Promise.all([enter(second.url, 'lobby'), enter(second.url, 'other')]);
  assert.deepEqual(again.texts, texts);
  assert.deepEqual(other.texts, []);
  console.log('After the restart, the room has its history, and another room is empty.');

  await again.post(posts[0] as ClientFrame);
  await again.post({ id: 'last', author: 'ann', text: 'back again' });
  assert.deepEqual(await again.read(MESSAGES + 1), [...texts, 'back again']);
  console.log('A message that was sent again was not added twice.');
  assert.equal(await second.kill('SIGTERM'), 0);
}

/** Connects to a room, and waits for its history. */
async function enter(server: URL, room: string) {
  const socket = new WebSocket(`ws://${server.host}/rooms/${room}`);
  const frames = on(socket, 'message', { close: ['close'], signal: AbortSignal.timeout(60_000) });
  const texts: string[] = [];
  const receive = async (): Promise<ServerFrame> => {
    const { done, value } = await frames.next();
    assert(!done, 'The server closed the connection.');
    const frame = JSON.parse(String(value[0])) as ServerFrame;
    if ('messages' in frame) texts.push(...frame.messages.map(({ text }) => text));
    return frame;
  };
  await once(socket, 'open');
  await receive();
  return {
    texts,
    /** Resolves when the message is acknowledged. */
    async post(frame: ClientFrame): Promise<void> {
      socket.send(JSON.stringify(frame));
      while (!('saved' in (await receive())));
    },
    async read(count: number): Promise<string[]> {
      while (texts.length < count) await receive();
      return texts;
    },
  };
}
