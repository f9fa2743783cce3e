/** What every durable service promises about backups. The shipped code runs in simulated processes. */
import { describe, expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { forEachService, membersOf, onDisk, onNodes, replicatedOnDisk } from './fixtures/scenarios.ts';
import { holds, mainOf, simulate, startError, use, type World, writeTwice } from './fixtures/simulated.ts';
import { type Any, Cell, NAME, SUBJECTS, type Subject } from './fixtures/subjects.ts';

const FILE = '/backup';
const restoring = (restore: unknown = FILE, directory = '/restored') => ({ storage: { directory, restore } });
const backUp = (world: World, name = 'a'): Promise<unknown> => use(world, name, (handle) => handle.backup(FILE));
const bytesOf = async (world: World, name = 'a'): Promise<Uint8Array> =>
  (await world.disk(name).readFile(FILE)) as Uint8Array;

/** Returns the function that starts process `a` again with other options, and resolves with the error of that start. */
const restarter = (world: World, subject: Subject) => async (options: object) => {
  await world.upgrade('a', mainOf(subject, { ...onNodes(subject), ...options }));
  return await startError(world, 'a');
};

describe('in one process', () => {
  forEachService(
    'restores a backup that was taken under load, and never overwrites data',
    onDisk,
    async (subject, id) => {
      await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
        const write = (number: number) =>
          use(world, 'a', (handle, system) => subject.write(handle, number, undefined, system));
        const restart = restarter(world, subject);
        let [receipt, isLoaded] = [await writeTwice(world, subject), true];
        const load = (async () => {
          for (let number = 3; isLoaded; number++) receipt = await write(number);
        })();
        await world.sleep(30);
        const before = receipt;
        const progress: number[] = [];
        await use(world, 'a', (handle) =>
          handle.backup(FILE, { onProgress: ({ bytes }: Any) => progress.push(bytes) }),
        );
        isLoaded = false;
        await load;
        expect(progress.at(-1)).toBeGreaterThan(0);
        const later = await write(1_000);

        expect(await restart(restoring(FILE, '/data'))).toMatchObject({
          code: 'TROUPE_RESTORE_MISMATCH',
          kind: 'invalid',
        });
        expect(await restart(restoring())).toBeUndefined();
        expect(await holds(world, subject, before)).toBe(true);
        // The receipts of these two are tokens, which a restore raises above those that were issued later.
        expect(await holds(world, subject, later)).toBe(id === 'lock' || id === 'commit');

        const afterRestore = await write(2_000);
        for (const options of [restoring(), { storage: { directory: '/restored', create: false } }]) {
          expect(await restart(options)).toBeUndefined();
          expect(await holds(world, subject, afterRestore)).toBe(true);
        }
        expect(await restart(restoring({ file: FILE, margin: 2e12 }))).toMatchObject({
          code: 'TROUPE_RESTORE_MISMATCH',
        });
        expect(await restart({})).toBeUndefined();
        expect(await holds(world, subject, later)).toBe(true);
      });
    },
  );

  forEachService(
    'rejects a damaged or foreign backup, and leaves no file after a failure',
    onDisk,
    async (subject, id) => {
      const other = SUBJECTS[id === 'lock' ? 'paxos' : 'lock'] as Subject;
      await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
        const disk = world.disk('a');
        const restart = restarter(world, subject);
        const receipt = await writeTwice(world, subject);
        await backUp(world);
        const fails = (file: string, options: () => object) =>
          world.call('a', ({ handle }) => handle.backup(file, options()).catch((error: unknown) => error));
        const abortedOnProgress = (controller = new AbortController()) => ({
          signal: controller.signal,
          onProgress: () => controller.abort(),
        });
        expect(await fails(FILE, () => ({}))).toMatchObject({
          code: expect.toBeOneOf(['TROUPE_BACKUP_FAILED', 'TROUPE_RAFT_BACKUP_FAILED']),
          data: { reason: 'EEXIST' },
        });
        expect(await fails('/other', () => ({ onProgress: 1 }))).toMatchObject({ kind: 'invalid' });
        expect(await fails('/other', abortedOnProgress)).toMatchObject({ kind: 'cancelled' });
        expect(await disk.list('/')).toEqual(['backup', 'data']);

        const bytes = await bytesOf(world);
        for (const damaged of [
          bytes.subarray(0, -1),
          bytes.map((byte, at) => (at === bytes.length - 40 ? ~byte : byte)),
        ]) {
          await disk.writeFile('/damaged', damaged);
          expect(await restart(restoring('/damaged'))).toMatchObject({
            code: expect.stringMatching(/BACKUP_MALFORMED/),
          });
        }
        expect(await restart(restoring('/none'))).toMatchObject({ code: expect.stringMatching(/BACKUP_MISSING/) });
        expect(await restart(restoring({ file: FILE, margin: 5 }))).toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
        expect(await restart({ ...restoring(), name: 'renamed' })).toMatchObject({ code: 'TROUPE_BACKUP_MISMATCH' });
        expect(await restarter(world, other)(restoring())).toMatchObject({ code: expect.stringMatching(/BACKUP_M/) });
        expect(await disk.list('/restored')).toEqual([]);
        expect(await restart({ ...restoring({ file: FILE, from: NAME }), name: 'renamed' })).toBeUndefined();
        expect(await holds(world, subject, receipt)).toBe(true);
      });
    },
  );

  forEachService(
    'repeats a backup or a restore that was killed, and never serves half of one',
    onDisk,
    async (subject) => {
      await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
        const restart = restarter(world, subject);
        const receipt = await writeTwice(world, subject);
        await world
          .call('a', ({ handle }) => handle.backup(FILE, { onProgress: () => world.kill('a') }))
          .catch(() => {});
        await world.start('a');
        await backUp(world);
        world.disk('a').slow(2);
        await world.stop('a');
        const begin = world.now;
        await restart(restoring());
        const duration = world.now - begin;
        for (const step of sweep([1, 2, 3, 4, 5, 6, 7])) {
          const directory = `/killed-${step}`;
          await world.stop('a');
          void world.upgrade('a', mainOf(subject, { ...onNodes(subject), ...restoring(FILE, directory) }));
          await world.sleep(Math.floor((step * duration) / 8));
          world.kill('a', { powerLoss: step % 2 === 0 });
          const error = await restart({ storage: { directory, create: false } });
          if (error === undefined) expect(await holds(world, subject, receipt)).toBe(true);
          expect(await restart(restoring(FILE, directory)), `killed at step ${step}`).toBeUndefined();
          expect(await holds(world, subject, receipt), `killed at step ${step}`).toBe(true);
        }
      });
    },
  );
});

describe('in a cluster', () => {
  forEachService(
    'is backed up from another process, and restored only if all agree',
    replicatedOnDisk,
    async (subject) => {
      const processes = membersOf(subject);
      await simulate([...processes, 'client'], mainOf(subject, { processes }), async (world) => {
        const receipt = await writeTwice(world, subject);
        await Promise.all(world.processes.map(world.whenUp));
        await use(world, 'client', async (_handle, system) =>
          (await subject.attach(system, { name: NAME })).backup(FILE),
        );
        const bytes = await bytesOf(world, 'client');
        await Promise.all(world.processes.map(world.stop));
        for (const name of processes) await world.disk(name).writeFile(FILE, bytes);
        const start = (name: string, options: object) =>
          world.upgrade(name, mainOf(subject, { processes, ...options }));
        void start('a', restoring());
        await world.sleep(1_000);
        await start('b', { storage: { directory: '/empty', create: true } });
        expect(await startError(world, 'b')).toMatchObject({ code: 'TROUPE_RESTORE_MISMATCH' });
        for (const name of ['a', 'b']) world.kill(name);
        await Promise.all(processes.map((name) => start(name, restoring())));
        expect(await holds(world, subject, receipt, 'b')).toBe(true);
        const later = await use(world, 'c', (handle, system) => subject.write(handle, 3, undefined, system));
        expect(await holds(world, subject, later)).toBe(true);
      });
    },
  );
});

describe('consistency', () => {
  it.each([1, 2, 3])('a transactional store keeps the sum of concurrent transfers (seed %i)', async (seed) => {
    const subject = SUBJECTS['transactions'] as Subject;
    const keys = Array.from({ length: 24 }, (_, key) => `account-${key}`);
    const balances = (store: Any): Promise<number[]> =>
      store.transaction((tx: Any) => Promise.all(keys.map(async (key) => (await tx.get(key)) ?? 0)));
    const processes = membersOf(subject);
    const scenario = async (world: World): Promise<void> => {
      await Promise.all(processes.map(world.whenUp));
      // The backup's requests are slow, so that whole transactions fit between them.
      world.broker.slow('c', 15);
      let isLoaded = true;
      const transfer = async (from: number): Promise<void> => {
        const move = (tx: Any, key: number, amount: number) =>
          tx.get(keys[key]).then((balance = 0) => tx.put(keys[key], balance + amount));
        while (isLoaded)
          await use(world, 'a', (store) =>
            store.transaction((tx: Any) => Promise.all([move(tx, from, -1), move(tx, from + 1, 1)])),
          );
      };
      const load = Promise.all([0, 2, 4, 6, 8, 10].map(transfer));
      await world.sleep(200);
      await backUp(world, 'c');
      isLoaded = false;
      await load;
      await world.disk('a').writeFile(FILE, await bytesOf(world, 'c'));
      await Promise.all(processes.map(world.stop));
      expect(await restarter(world, subject)(restoring())).toBeUndefined();
      const restored = await use(world, 'a', balances);
      expect(restored.some((balance) => balance > 0)).toBe(true);
      for (let from = 0; from < keys.length; from += 2)
        expect((restored[from] as number) + (restored[from + 1] as number)).toBe(0);
    };
    await simulate(processes, mainOf(subject, { processes }), scenario, seed);
  });

  it.each(['entity', 'entity with a local table'])('%s: a backup of many pages shows one moment', async (id) => {
    const subject = SUBJECTS[id] as Subject;
    const keys = Array.from({ length: 12 }, (_, key) => `k${key + 10}`);
    const setAll = (system: Any, letter: string) =>
      Promise.all(keys.map((key) => system.entity(Cell, key).ask.set(letter.repeat(200_000))));
    await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
      const pages = await use(world, 'a', async (handle, system) => {
        await setAll(system, 'x');
        let count = 0;
        // The chunks are read one by one, as the command line does, so every page is followed by writes.
        const chunks: Uint8Array[] = [];
        for await (const chunk of handle.backupChunks({ onProgress: () => count++ })) {
          chunks.push(chunk);
          if (count > 0) await setAll(system, 'y');
        }
        await world.disk('a').writeFile(FILE, Buffer.concat(chunks));
        return count;
      });
      expect(pages).toBeGreaterThan(3);
      expect(await restarter(world, subject)(restoring())).toBeUndefined();
      const read = (system: Any) => Promise.all(keys.map(async (key) => (await system.entity(Cell, key).ask.get())[0]));
      expect((await use(world, 'a', (_handle, system) => read(system))).join('')).toBe('x'.repeat(keys.length));
    });
  });

  it('the DHT restores strong keys, deletions and expiry into other members', async () => {
    const subject = SUBJECTS['dht'] as Subject;
    const strong = { strongPrefixes: ['strong:'] };
    await simulate(['a'], mainOf(subject, { ...onNodes(subject), ...strong }), async (world) => {
      const keys = ['strong:1', 'deleted', 'brief', ...Array.from({ length: 50 }, (_, key) => `k${key}`)];
      await use(world, 'a', async (store) => {
        await Promise.all(keys.map((key) => store.put(key, key, key === 'brief' ? { ttl: 20_000 } : {})));
        await store.delete('deleted');
      });
      await backUp(world);
      const members = onNodes(subject, ['main'], ['v', 'w', 'x', 'y', 'z']);
      expect(await restarter(world, subject)({ ...members, ...strong, ...restoring() })).toBeUndefined();
      const read = () => use(world, 'a', (store) => store.getMany(keys));
      expect(await read()).toEqual(keys.with(1, undefined as never));
      await world.sleep(20_000);
      expect(await read()).toEqual(keys.with(1, undefined as never).with(2, undefined as never));
    });
  });
});
