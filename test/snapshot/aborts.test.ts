/** A snapshot that cannot complete is aborted promptly, with a reason, and leaves nothing behind. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Snapshots } from '@troupe/actors/host';
import { createSystem, isTroupeError } from 'troupe';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { Closure, Keeper } from './fixtures/keeper.ts';

const dataOf = (error: unknown): Readonly<Record<string, unknown>> => {
  if (!isTroupeError(error, 'TROUPE_SNAPSHOT_ABORTED')) throw error;
  return error.data;
};

const nothing = (): Readonly<Record<string, unknown>> => ({});

describe('a snapshot', () => {
  it('is aborted at its timeout', async () => {
    await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
    const keeper = await system.spawn(Keeper, undefined, { node: 'n1' });
    const folder = testDirectory();
    const mayGoOn = join(folder, 'may-go-on');
    keeper.tell.blockUntil(mayGoOn);
    await until(() => system.counters().get('n1')?.begun === 1);
    const data = await system.snapshot({ timeout: 50 }).then(nothing, dataOf);
    expect(data).toMatchObject({ reason: 'timed out', missing: ['main', 'n1'], of: 'main, n1 had not finished' });
    await writeFile(mayGoOn, '');
    expect((await system.snapshot()).actors).toHaveLength(1);
  });

  it('is aborted by its signal', async () => {
    await using system = await createSystem({ nodes: 1 });
    await expect(system.snapshot({ signal: AbortSignal.abort('enough') })).rejects.toMatchObject({
      code: 'TROUPE_SNAPSHOT_ABORTED',
      cause: 'enough',
    });
    const controller = new AbortController();
    const taking = system.snapshot({ signal: controller.signal });
    controller.abort();
    await expect(taking).rejects.toMatchObject({ data: { reason: 'cancelled' } });
  });

  it('is limited by maxBytes', async () => {
    await using system = await createSystem({ nodes: 1 });
    for (const node of ['main', 'n1']) await system.spawn(Keeper, 'x'.repeat(100_000), { node });
    const data = await system.snapshot({ maxBytes: 150_000 }).then(nothing, dataOf);
    expect(data).toMatchObject({ reason: 'more bytes than allowed' });
    expect(await system.snapshot({ maxBytes: 1_000 }).then(nothing, dataOf)).toMatchObject({
      reason: 'more bytes than allowed',
    });
    expect((await system.snapshot({ maxBytes: 450_000 })).actors).toHaveLength(2);
  });

  it('names the actor and the path of a value that cannot be copied', async () => {
    await using system = await createSystem({ nodes: 1 });
    await system.spawn(Closure, undefined, { node: 'n1', name: 'closure' });
    const data = await system.snapshot().then(nothing, dataOf);
    expect(data).toMatchObject({ reason: 'a value that can’t be copied', node: 'n1' });
    expect(data['of']).toContain('n1/closure');
    expect(data['of']).toContain('state.deep.run');
  });

  it('is aborted when its system shuts down, without finishing a large copy', async () => {
    const system = await createSystem();
    await system.spawn(
      Keeper,
      Array.from({ length: 500_000 }, (_, at) => `item ${at}`),
    );
    const taking = system.snapshot().then(nothing, dataOf);
    const recordings = system.kernel.use(Snapshots)['recordings'];
    while (recordings.size === 0) await new Promise((resolve) => setImmediate(resolve));
    const { out } = [...recordings.values()][0]!.tools;
    const { written } = out;
    await system[Symbol.asyncDispose]();
    expect(out.written).toBe(written);
    expect(await taking).toMatchObject({ reason: 'the end of the system' });
    await expect(system.snapshot()).rejects.toMatchObject({ code: 'TROUPE_STOPPED' });
  });

  it('rejects invalid options', async () => {
    await using system = await createSystem();
    const wrong: readonly object[] = [
      { timeout: -1 },
      { timeout: 'soon' },
      { whenIdle: 1 },
      { maxBytes: 0 },
      { signal: {} },
      { idle: true },
    ];
    for (const options of wrong)
      await expect(system.snapshot(options as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  });

  it.each(['timeout', 'signal', 'whenIdle', 'maxBytes', 'cluster'])(
    'takes the default if %s is undefined',
    async (name) => {
      await using system = await createSystem({ nodes: 1 });
      await system.spawn(Keeper, undefined, { node: 'n1' });
      expect((await system.snapshot({ [name]: undefined })).actors).toHaveLength(1);
    },
  );
});

describe('a snapshot with whenIdle', () => {
  it('waits until no actor is suspended', async () => {
    await using system = await createSystem({ nodes: 1 });
    const keeper = await system.spawn(Keeper, undefined, { node: 'n1' });
    const folder = testDirectory();
    const mayWake = join(folder, 'may-wake');
    keeper.tell.sleepUntil(mayWake);
    await until(() => system.counters().get('n1')?.begun === 1);
    expect((await system.snapshot()).suspended).toMatchObject([{ node: 'n1', why: 'it awaits' }]);
    const taking = system.snapshot({ whenIdle: true });
    await until(() => system.kernel.use(Snapshots).pauses.size === 1);
    await writeFile(mayWake, '');
    const idle = await taking;
    expect(idle.suspended).toEqual([]);
    expect(idle.actors[0]?.state).toMatchObject({ items: ['asleep', 'awake'] });
  });

  it('names the suspended actor if it times out', async () => {
    await using system = await createSystem();
    const keeper = await system.spawn(Keeper, undefined, { name: 'sleeper', shutdown: 'kill' });
    keeper.tell.sleep(60_000);
    await new Promise((resolve) => setTimeout(resolve, 20));
    const data = await system.snapshot({ whenIdle: true, timeout: 100 }).then(nothing, dataOf);
    expect(data).toMatchObject({ reason: 'an actor is suspended', of: 'main/sleeper' });
  });

  it('stops waiting when the system shuts down or its signal aborts', async () => {
    const system = await createSystem();
    const keeper = await system.spawn(Keeper, undefined, { shutdown: 'kill' });
    keeper.tell.sleep(60_000);
    const controller = new AbortController();
    const snapshots = system.kernel.use(Snapshots);
    const ends = [controller.signal, undefined].map(async (signal) => {
      const taking = system.snapshot({ whenIdle: true, timeout: 600_000, ...(signal && { signal }) });
      return dataOf(await taking.catch((error) => error))['reason'];
    });
    // Waits until `count` snapshots are between attempts.
    const pausing = async (count: number): Promise<void> => {
      while (snapshots.pauses.size < count) await new Promise((resolve) => setImmediate(resolve));
    };
    await pausing(2);
    controller.abort();
    expect(await ends[0]).toBe('cancelled');
    await pausing(1);
    system.kernel.close();
    expect(await ends[1]).toBe('the end of the system');
    await system[Symbol.asyncDispose]();
  });
});
