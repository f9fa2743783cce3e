/** The commands that check and clean a stopped directory. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { createSystem, type System } from 'troupe';
import { type DurableApp, inspect, start } from 'troupe/durable';
import { expect, it, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Legacy, Order, Profile } from './fixtures/first.ts';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const troupe = (...args: string[]) =>
  spawnSync(process.execPath, [pathOf('../../packages/tools/cli/src/main.fixture.ts'), ...args], { encoding: 'utf8' });
const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, fatal() {}, child: () => logger };

async function running(directory: string, use: (app: DurableApp, system: System) => Promise<void>, placement = {}) {
  await using system = await createSystem({ nodes: 'inline', logger });
  const definitions = { entities: [Profile], workflows: [Order, Legacy] };
  await using app = await start(system, { ...definitions, storage: { directory }, ...placement });
  await use(app, system);
}

it('troupe preflight names what new code would park or fail', { timeout: 60_000 }, async () => {
  const directory = testDirectory();
  await running(directory, async ({ workflows }, system) => {
    const profile = (key: string) => system.entity(Profile, key).ask;
    for (const key of ['erased', 'fine', 'item', 'reminder', 'state'])
      await profile(key).set(key === 'state' ? 'no domain' : 'a@b');
    await Promise.all([profile('fine').note([2, '1']), profile('item').note([1, '{']), profile('reminder').remind()]);
    await profile('erased').erase();
    for (const id of ['bug', 'gift', 'plain', 'undo']) await workflows.begin(Order, id, { id });
    await workflows.send(Order, 'ended', 'paid', undefined, { begin: { input: 'gift' } });
    await workflows.begin(Legacy, undefined, { id: 'old' });
    await workflows.schedule(Legacy, 'yearly', { cron: '0 0 29 2 *' });
    await vi.waitFor(async () => expect(await workflows.list({ status: 'running' })).toEqual([]), 20_000);
  });
  const { status, stdout } = troupe('preflight', directory, pathOf('./fixtures/second.ts'), '--json');
  const found = (level: string, key: string, part: string) => ({ level, key, message: expect.stringContaining(part) });
  expect(JSON.parse(stdout)).toMatchObject({
    ok: false,
    counts: { entities: 4, outdated: 1, runs: 5, errors: 6, warnings: 2 },
    findings: [
      found('error', 'item', 'Its item "0" cannot be migrated'),
      found('error', 'reminder', "a reminder for the handler 'nudge'"),
      found('error', 'state', 'toLowerCase'),
      found('error', 'old', 'does not have its definition'),
      found('warning', 'bug', 'is parked, and would park: a bug'),
      found('error', 'gift', "would park at 'wrap'"),
      found('warning', 'undo', 'no longer has its compensation'),
      found('error', 'yearly', 'This is a schedule'),
    ],
  });
  expect(status).toBe(1);
  // The first code could not read a migrated record.
  expect(troupe('preflight', directory, pathOf('./fixtures/first.ts'))).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('Errors: 0'),
  });
});

it.each([
  ['a directory', {}],
  ['a Raft store', { nodes: ['main'] }],
])('nothing of an erased customer remains in %s after troupe compact', { timeout: 60_000 }, async (_, placement) => {
  const directory = testDirectory();
  const set = (system: System, key: string, index: number) =>
    system.entity(Profile, key).ask.set(`secret-of-${key}`, { requestId: `r${index}` });
  const use: Parameters<typeof running>[1] = async (app, system) => {
    for (const key of ['ann/1', 'bob/1']) {
      // The older replies move to attachments.
      await Promise.all(Array.from({ length: 400 }, (_, index) => set(system, key, index)));
      // The store is still deleting these when it closes.
      await system.entity(Profile, key).ask.note([15_000, `secret-of-${key}`]);
      await app.workflows.send(Order, key, 'paid', `secret-of-${key}`, { begin: { input: `secret-of-${key}` } });
      await app.workflows.result(Order, key);
    }
    for (const { id } of await app.workflows.list({ prefix: 'ann/' })) await app.workflows.delete(Order, id);
    for await (const key of app.entities.keys(Profile, { prefix: 'ann/' }))
      await system.entity(Profile, key).ask.erase(undefined, { requestId: 'erase' });
    await app.trimLog();
  };
  await running(directory, use, placement);
  if (!('nodes' in placement)) {
    // A later backup of the stopped store is among the files that are searched.
    await using data = await inspect({ directory });
    await data.backup(join(directory, 'later.backup'));
  }
  expect(troupe('compact', directory).status).toBe(0);
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((each) => each.isFile());
  const bytes = Buffer.concat(files.map(({ parentPath, name }) => readFileSync(join(parentPath, name))));
  expect([bytes.includes('secret-of-ann'), bytes.includes('secret-of-bob')]).toEqual([false, true]);

  const retry: Parameters<typeof running>[1] = async ({ entities }, system) => {
    for (const index of [0, 399]) {
      await expect(set(system, 'ann/1', index)).rejects.toMatchObject({ code: 'TROUPE_ENTITY_REPLY_DISCARDED' });
      expect(await set(system, 'bob/1', index)).toBe('stored secret-of-bob/1');
    }
    expect(await Array.fromAsync(entities.keys(Profile))).toEqual(['bob/1']);
  };
  await running(directory, retry, placement);
});
