/** Uses the service over HTTP, kills it with SIGKILL during a turn, and checks the whole history after a restart. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from 'troupe/client';
import { startServer } from '../chat/server-process.ts';
import { answerTo, type Message } from './model.ts';
import type { Api } from './server.ts';

const MAIN = join(import.meta.dirname, 'main.ts');
const PAGE = 1_000;

const earlier = (index: number): Message => ({
  role: index % 2 === 0 ? 'user' : 'assistant',
  text: `Message ${index}.`.padEnd(400, ' Lorem ipsum.'),
});

export async function check(count: number): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-conversation-'));
  await using first = await startServer(directory.path, '0', MAIN);
  const { ask, follow } = createClient<Api>({
    url: `${first.url}api`,
    user: null,
    timeout: 120_000,
  }).conversations('demo');
  for (let from = 0; from < count; from += PAGE) {
    const messages = Array.from({ length: Math.min(PAGE, count - from) }, (_, index) => earlier(from + index));
    assert.equal(await ask.import(messages), from + messages.length);
  }
  console.log(`Imported ${count} messages of 400 bytes into one conversation.`);

  const signal = AbortSignal.timeout(240_000);
  const [tokens, messages] = [follow.tokens(undefined, { signal }), follow.messages({}, { signal })];
  const saved = Array.fromAsync({ length: 6 }, async () => (await messages.next()).value.event.text);
  await tokens.next();
  await ask.say('hello there');
  for (const token of answerTo('hello there')) assert.equal((await tokens.next()).value.text, token);
  console.log('The answer to a new message arrived token by token.');

  // The reply is null until the previous answer is saved.
  while ((await ask.say('count to 99999')) === null);
  await tokens.next();
  assert.equal(await ask.cancel(), true);
  console.log('A long turn was cancelled after its first token.');

  const turn = await ask.say('count to 50', { requestId: 'last-turn' });
  while ((await tokens.next()).value.turn !== turn);
  await first.kill('SIGKILL');
  console.log('Killed the server with SIGKILL during another turn.');

  await using second = await startServer(directory.path, first.url.port, MAIN);
  assert.equal(await ask.say('count to 50', { requestId: 'last-turn' }), turn);
  const turns = [
    { role: 'user', text: 'hello there' },
    { role: 'assistant', text: 'You said: hello there' },
    { role: 'user', text: 'count to 99999' },
    { role: 'assistant', text: '', isCancelled: true },
    { role: 'user', text: 'count to 50' },
    { role: 'assistant', text: answerTo('count to 50').join('') },
  ];
  assert.deepEqual(
    await saved,
    turns.map(({ text }) => text),
  );
  console.log('After the restart, the stream resumed with the answer, and repeating its request added nothing.');

  let next = count + turns.length;
  for (let page = await ask.page({}); page.length > 0; page = await ask.page({ before: next, limit: PAGE }))
    for (const message of page.reverse()) {
      const index = --next;
      assert.deepEqual(message, { index, ...(turns[index - count] ?? earlier(index)) });
    }
  assert.equal(next, 0);
  console.log(`Paged back through all ${count + turns.length} messages, and each was correct.`);
  assert.equal(await second.kill('SIGTERM'), 0);
  await Promise.all([tokens.return(), messages.return()]);
}
