/** Uses the service over HTTP, kills it with SIGKILL during a turn, and checks the whole history after a restart. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startServer } from '../chat/server-process.ts';
import type { StoredMessage } from './conversation.ts';
import { answerTo, type Message } from './model.ts';

const MAIN = join(import.meta.dirname, 'main.ts');
const PAGE = 1_000;

const earlier = (index: number): Message => ({
  role: index % 2 === 0 ? 'user' : 'assistant',
  text: `Message ${index}.`.padEnd(400, ' Lorem ipsum.'),
});

export async function check(count: number): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-conversation-'));
  await using first = await startServer(directory.path, '0', MAIN);
  let client = clientOf(first.url);
  for (let from = 0; from < count; from += PAGE) {
    const messages = Array.from({ length: Math.min(PAGE, count - from) }, (_, index) => earlier(from + index));
    assert.deepEqual(await client.post('import', messages), { count: from + messages.length });
  }
  console.log(`Imported ${count} messages of 400 bytes into one conversation.`);

  const events = await client.events();
  await client.post('messages', { text: 'hello there' });
  for (const token of answerTo('hello there')) assert.equal((await events.next('token')).text, token);
  assert.equal((await events.next('message')).text, 'hello there');
  assert.equal((await events.next('message')).text, 'You said: hello there');
  console.log('The answer to a new message arrived token by token, as server-sent events.');

  await client.post('messages', { text: 'count to 99999' });
  await events.next('token');
  assert.deepEqual(await client.post('cancel', {}), { isCancelled: true });
  console.log('A long turn was cancelled after its first token.');

  const turn = await client.post('messages', { text: 'count to 50' }, 'last-turn');
  while ((await events.next('token')).turn !== turn.index);
  await first.kill('SIGKILL');
  console.log('Killed the server with SIGKILL during another turn.');

  await using second = await startServer(directory.path, '0', MAIN);
  client = clientOf(second.url);
  assert.deepEqual(await client.post('messages', { text: 'count to 50' }, 'last-turn'), turn);
  assert.equal((await (await client.events(turn.index)).next('message')).index, turn.index + 1);
  console.log('After the restart, the turn was answered, and repeating its request added nothing.');

  const turns = [
    { role: 'user', text: 'hello there' },
    { role: 'assistant', text: 'You said: hello there' },
    { role: 'user', text: 'count to 99999' },
    { role: 'assistant', text: '', isCancelled: true },
    { role: 'user', text: 'count to 50' },
    { role: 'assistant', text: answerTo('count to 50').join('') },
  ];
  let next = count + turns.length;
  for (let page = await client.page(); page.length > 0; page = await client.page(next))
    for (const message of page.reverse()) {
      const index = --next;
      assert.deepEqual(message, { index, ...(turns[index - count] ?? earlier(index)) });
    }
  assert.equal(next, 0);
  console.log(`Paged back through all ${count + turns.length} messages, and each was correct.`);
  assert.equal(await second.kill('SIGTERM'), 0);
}

function clientOf(server: URL) {
  async function request(path: string, init: RequestInit = {}): Promise<Response> {
    const signal = AbortSignal.timeout(120_000);
    const response = await fetch(new URL(`/conversations/demo/${path}`, server), { ...init, signal });
    if (!response.ok) assert.fail(`${path} failed with ${response.status}: ${await response.text()}`);
    return response;
  }
  return {
    async post(path: string, body: unknown, key?: string): Promise<{ index: number }> {
      const headers = { 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) };
      return (await request(path, { method: 'POST', headers, body: JSON.stringify(body) })).json() as never;
    },
    async page(before?: number): Promise<StoredMessage[]> {
      return (
        await request(`messages?limit=${PAGE}${before === undefined ? '' : `&before=${before}`}`)
      ).json() as never;
    },
    /** Opens the event stream, and resolves when it is subscribed to tokens. */
    async events(lastId?: number) {
      const { body } = await request('events', {
        headers: lastId === undefined ? {} : { 'last-event-id': `${lastId}` },
      });
      const reader = (body as ReadableStream<Uint8Array<ArrayBuffer>>).pipeThrough(new TextDecoderStream()).getReader();
      const received: string[] = [];
      let rest = '';
      /** Resolves with the data of the next event of this type. */
      async function next(type: string): Promise<{ text: string; turn?: number; index?: number }> {
        for (;;) {
          const at = received.findIndex((event) => event.includes(`event: ${type}\n`));
          if (at >= 0) return JSON.parse(received.splice(at, 1)[0]?.split('\ndata: ')[1] as string);
          const { done, value } = await reader.read();
          assert(!done, 'The server ended the event stream.');
          received.push(...(rest + value).split('\n\n'));
          rest = received.pop() as string;
        }
      }
      await next('ready');
      return { next };
    },
  };
}
