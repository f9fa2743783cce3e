import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type CreateOptions, createSystem } from 'troupe';
import * as commit from 'troupe/commit';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { Client, hooksIn, Resource } from './fixtures/participants.ts';

const timeout = 120_000;
const both = (hooks: string) => ({ a: hooks, b: hooks });

async function setUp(systemOptions: CreateOptions = {}) {
  const folder = testDirectory();
  const system = await createSystem({ logLevel: 'fatal', ...systemOptions });
  const file = join(folder, 'hooks');
  const directory = join(folder, 'data');
  return {
    system,
    file,
    directory,
    options: { nodes: ['main'], storage: { directory }, participants: { a: Resource, b: Resource }, timeout },
    release: () => writeFile(`${file}.go`, ''),
    async [Symbol.asyncDispose]() {
      await system[Symbol.asyncDispose]();
    },
  };
}

const resolved = (coordinator: commit.Coordinator<unknown>) =>
  until(async () => (await coordinator.pending({ timeout })).length === 0, 'all transactions to finish');

describe.each(['two-phase', 'three-phase'] as const)('%s commit with participants', (protocol) => {
  it('commits everywhere, aborts everywhere after a no vote, and retries a failing commit', async () => {
    await using test = await setUp();
    const { file } = test;
    await using coordinator = await commit.start(test.system, { ...test.options, protocol });
    expect(await coordinator.run({ a: { file }, b: { file, failures: 2 } })).toEqual({ id: 1, pending: [] });
    await expect(coordinator.run({ a: { file, waitIn: 'prepare' }, b: { file, vote: 'throw' } })).rejects.toMatchObject(
      {
        code: 'TROUPE_COMMIT_ABORTED',
        data: { id: 2, cause: 'vote', participant: 'b', reason: 'out of stock' },
      },
    );
    await expect(coordinator.run({ a: { file, vote: 'no' } })).rejects.toThrow("'a' voted no: prepare returned false");
    await resolved(coordinator);
    expect(hooksIn(file)).toEqual({
      1: { a: 'prepare commit', b: 'prepare commit commit commit' },
      2: { a: expect.stringMatching(/^(prepare )?abort$/), b: 'prepare abort' },
      3: { a: 'prepare abort' },
    });
    expect(await Promise.all([1, 2, 4].map((id) => coordinator.outcome(id)))).toEqual(['commit', 'abort', 'unknown']);
  });

  it('resolves the transactions of a system that stopped before and after their decisions', async () => {
    await using test = await setUp();
    const { file } = test;
    const first = await commit.start(test.system, { ...test.options, protocol });
    const runs = Promise.allSettled([
      first.run({ a: { file }, b: { file, waitIn: 'commit' } }),
      first.run({ a: { file }, b: { file, waitIn: 'prepare' } }),
    ]);
    await until(() => hooksIn(file)[1]?.['b'] === 'prepare commit' && Object.keys(hooksIn(file)[2] ?? {}).length === 2);
    await test.system[Symbol.asyncDispose]();
    expect(await runs).toMatchObject(
      [1, 2].map((id) => ({ reason: { code: 'TROUPE_COMMIT_OUTCOME_UNKNOWN', data: { id } } })),
    );
    await test.release();
    await using system = await createSystem({ logLevel: 'fatal' });
    await using second = await commit.start(system, test.options);
    await resolved(second);
    expect(hooksIn(file)).toEqual({
      1: { a: expect.stringMatching(/^prepare( commit)+$/), b: 'prepare commit commit' },
      2: both('prepare abort'),
    });
  });
});

describe('a coordinator', () => {
  it('does not block when its thread dies together with a member of the replicated log', async () => {
    await using test = await setUp({ nodes: [{ name: 'n1', restarts: 0 }, { name: 'n2' }] });
    const { system, file } = test;
    const participants = { a: Resource, b: { definition: Resource, node: 'n2' } };
    const nodes = { x: 'n1', y: 'n2', z: 'main' };
    await using coordinator = await commit.start(system, { ...test.options, nodes, participants });
    await coordinator.run({ a: { file }, b: { file } });
    const client = await system.spawn(Client, undefined, { node: 'n1' });
    const parts = { a: { file }, b: { file, waitIn: 'prepare' } } as const;
    client.ask.run({ parts, timeout: 1_500 }, { timeout }).catch(() => {});
    await until(async () => (await coordinator.outcome(2, { timeout })) !== 'unknown');
    await system.kill('n1');
    await resolved(coordinator);
    expect(await coordinator.outcome(2)).toBe('abort');
    for (const hooks of Object.values(hooksIn(file)[2] ?? {})) expect(hooks).toMatch(/^(prepare )?abort$/);
    await coordinator.run({ a: { file }, b: { file } });
  });

  it('aborts when a vote is late', async () => {
    await using test = await setUp();
    await using coordinator = await commit.start(test.system, test.options);
    await coordinator.pending({ timeout });
    const running = coordinator.run({ a: { file: test.file, waitIn: 'prepare' } }, { timeout: 100 });
    await expect(running).rejects.toMatchObject({ code: 'TROUPE_COMMIT_ABORTED' });
    await resolved(coordinator);
  });

  it('reports a participant that lost its log after its vote', async () => {
    await using test = await setUp();
    const { system, file } = test;
    await using coordinator = await commit.start(system, { ...test.options, storage: 'memory' });
    const running = coordinator.run({ a: { file, waitIn: 'commit' }, b: { file } }).catch((error: unknown) => error);
    await until(() => hooksIn(file)[1]?.['a'] === 'prepare commit');
    const group = 'transactions.participants';
    const where = { name: `${group}/a`, offer: `troupe/commit/${group}` };
    await system.stop((await system.whereis(where.name)) as never);
    await system.spawn(Resource, { group, options: { self: 'a' as never, location: null } }, where);
    expect(await running).toMatchObject({ code: 'TROUPE_COMMIT_SPLIT', data: { participants: ['a'] } });
  });

  it('rejects bad input before it sends anything', async () => {
    await using test = await setUp();
    const { system, file, options } = test;
    for (const wrong of [
      { protocol: '4pc' },
      { timeout: 0 },
      { participants: { '../a': Resource } },
      { participants: { a: Client } },
      { storage: 1 },
    ])
      await expect(commit.start(system, { ...options, ...wrong } as never)).rejects.toMatchObject({
        code: 'TROUPE_OPTION_INVALID',
      });
    const coordinator = await commit.start(system, options);
    for (const [payloads, code] of [
      [{ a: { file }, c: { file } }, 'TROUPE_COMMIT_PARTICIPANT_UNKNOWN'],
      [{ a: { file, at: new WeakSet() } }, 'TROUPE_COMMIT_VALUE_INVALID'],
      [{ a: { file: 'x'.repeat(1 << 21) } }, 'TROUPE_COMMIT_VALUE_INVALID'],
      [{}, 'TROUPE_OPTION_INVALID'],
    ] as const)
      await expect(coordinator.run(payloads as never)).rejects.toMatchObject({ code });
    const last = coordinator.run({ a: { file } });
    await coordinator.close();
    expect(await last).toEqual({ id: 1, pending: [] });
    await expect(coordinator.run({ a: { file } })).rejects.toMatchObject({ code: 'TROUPE_COMMIT_CLOSED' });
  });

  it('never replaces a lost log silently, and adds a participant on request', async () => {
    await using test = await setUp();
    const { system, options, directory } = test;
    await (await commit.start(system, options)).close();
    const more = { ...options, participants: { ...options.participants, c: Resource } };
    const create = { ...more, storage: { directory, create: true } };
    await expect(commit.start(system, more)).rejects.toMatchObject({ code: 'TROUPE_COMMIT_STORE_MISSING' });
    await expect(commit.start(system, { ...options, name: 'other' })).rejects.toMatchObject({
      code: 'TROUPE_COMMIT_FOREIGN_STORE',
    });
    await (await commit.start(system, create)).close();
    await rm(join(directory, 'log'), { recursive: true });
    await expect(commit.start(system, create)).rejects.toMatchObject({ code: 'TROUPE_RAFT_STORE_MISSING' });
  });
});
