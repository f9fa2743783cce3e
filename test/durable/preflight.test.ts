/** `preflight` on jobs and on messages that are still in an outbox. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { createSystem } from 'troupe';
import { type PreflightOptions, preflight, start } from 'troupe/durable';
import * as entity from 'troupe/entity';
import { defineDurableTopic, defineQueue } from 'troupe/queue';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Emails, News, Receiver, Sender } from './fixtures/messages.ts';

const newSystem = () => createSystem({ nodes: 'inline', logLevel: 'fatal' });

async function findingsIn(directory: string, options: Omit<PreflightOptions, 'source'>): Promise<string[]> {
  await using system = await newSystem();
  const { findings } = await preflight(system, { source: { directory }, ...options });
  return findings.map(({ level, definition, key, message }) => `${level} ${definition} ${key}: ${message}`);
}

it('reports the jobs of a removed queue or subscription', { timeout: 60_000 }, async () => {
  const directory = testDirectory();
  {
    await using system = await newSystem();
    await using app = await start(system, { queues: [Emails, News], storage: { directory } });
    await app.queues.enqueue(Emails, 'hello');
    await app.queues.publish(News, 'hello');
  }
  const Fewer = defineDurableTopic(import.meta, 'News', { subscriptions: { mail: {} } });
  const queues = [defineQueue(import.meta, 'Other'), Fewer];
  expect(await findingsIn(directory, { queues })).toEqual([
    expect.stringMatching(/^error Emails .*unfinished jobs/),
    expect.stringMatching(/^error News.audit .*unfinished jobs/),
  ]);
  expect(await findingsIn(directory, { queues, ignore: ['Emails', 'News/audit'] })).toEqual([]);
  const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
  const args = [
    pathOf('../../packages/tools/cli/src/main.fixture.ts'),
    'preflight',
    directory,
    pathOf('./fixtures/messages.ts'),
  ];
  expect(spawnSync(process.execPath, args, { encoding: 'utf8' }).stdout).toContain('Errors: 0');
});

it('reports an unsent message for a removed handler or definition', async () => {
  const directory = testDirectory();
  {
    await using system = await newSystem();
    // The receiver is not started, so the messages stay in the outboxes. The larger one is in an attachment.
    await entity.start(system, { entities: [Sender], storage: { directory } });
    await system.entity(Sender, 'few').ask.notify(1);
    await system.entity(Sender, 'many').ask.notify(30);
  }
  const Changed = entity.defineEntity(import.meta, 'Receiver', { init: () => ({}), on: { other() {} } });
  const both = (text: string) => ['few', 'many'].map((key) => expect.stringMatching(`^error Sender ${key}: .*${text}`));
  expect(await findingsIn(directory, { entities: [Sender, Changed] })).toEqual(both("the handler 'take'"));
  expect(await findingsIn(directory, { entities: [Sender] })).toEqual(both('message for Receiver'));
  expect(await findingsIn(directory, { entities: [Sender, Receiver] })).toEqual([]);
});
