/** Posts and follows messages from a script, while the server is killed with SIGKILL and started again. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from 'troupe/client';
import type { Api } from './api.ts';
import { startServer } from './server-process.ts';

export async function check(): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-chat-'));
  await using first = await startServer(directory.path);
  const client = createClient<Api>({
    url: `${first.url}api`,
    user: hash('sha256', 'secret').slice(0, 32),
    headers: { authorization: 'secret' },
    timeout: 120_000,
  });
  const { ask, follow } = client.room('lobby');
  const texts = Array.from({ length: 40 }, (_, index) => `message ${index}`);
  const posting = Array.fromAsync(texts, (text) => ask.post({ author: 'ann', text }));
  const messages = follow.messages({}, { signal: AbortSignal.timeout(240_000) });

  for (const text of texts.slice(0, 5)) assert.equal((await messages.next()).value.event.text, text);
  await first.kill('SIGKILL');
  console.log('Killed the server with SIGKILL while a client was posting and following.');

  await using second = await startServer(directory.path, first.url.port);
  await posting;
  await ask.post({ author: 'ann', text: 'back again' });
  for (const text of [...texts.slice(5), 'back again']) assert.equal((await messages.next()).value.event.text, text);
  console.log('After the restart, the client had every message once and in order.');
  assert.equal(await second.kill('SIGTERM'), 0);
  await messages.return?.();
}
