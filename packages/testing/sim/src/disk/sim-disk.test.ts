import { defineActor, type System } from '@troupe/actors';
import type { Ticks, TroupeError } from '@troupe/protocol';
import { DISK_CASES, VOLUME_CASES, type VolumeHarness } from '@troupe/storage/testing';
import { describe, expect, it } from 'vitest';
import { runActors } from '../actors/actor-run.ts';
import type { ActorSimulation, ActorWorld } from '../actors/actor-simulation.ts';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import { type Chooser, defaultChooser } from '../choices/chooser.ts';
import { RandomChooser } from '../choices/random-chooser.ts';
import type { DiskFaults } from '../faults.ts';

type Program = (world: ActorWorld, system: System) => Promise<void>;

async function simulated(program: Program, chooser: Chooser = new RandomChooser(1), disk: Partial<DiskFaults> = {}) {
  const simulation: ActorSimulation = {
    name: 'disk',
    nodes: 1,
    options: {},
    faults: { processes: { crashes: () => 0, pauses: false, slow: false }, disk },
    safetyTicks: 20_000,
    run: (system, world) => program(world, system),
  };
  const outcome = await runActors(simulation, chooser);
  expect(outcome.violation?.message).toBeUndefined();
  return outcome;
}

const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'ok',
    (error: TroupeError) => error.code,
  );
const SEEDS = Array.from({ length: 20 }, (_, seed) => seed);
const BYTES = Buffer.from('x');

/** Locks a path, creates a volume there, syncs one entry and leaves a second one unsynced. */
const Writer = defineActor(import.meta, 'Writer', {
  init: () => ({}),
  on: {
    async write(_, path: string, ctx) {
      const { disk } = ctx.cell.kernel.host as SimHost;
      await disk.lock(path);
      await disk.writeFile('/unsynced', 'kept');
      const log = (await disk.openVolume({ path, owner: 'n1', create: true })).open('log', { create: true });
      log.write({ append: { from: 1, entries: [BYTES] } });
      await log.sync();
      log.write({ append: { from: 2, entries: [BYTES] } });
      disk.slow(100);
      void log.sync();
      void disk.makeDirectory('/late');
    },
  },
});

describe('the conformance of a simulated disk', () => {
  for (const { name, run } of DISK_CASES)
    it(name, async () => {
      await simulated(async ({ disk }) => {
        await disk.makeDirectory('/root');
        await run(disk, '/root');
      });
    });

  // `restoreVolume` is not part of `Disk`.
  for (const { name, run } of VOLUME_CASES.filter(({ name }) => !name.startsWith('restores a backup')))
    it(name, async () => {
      await simulated(({ disk }) => {
        let paths = 0;
        const harness: Omit<VolumeHarness, 'restore'> = {
          freshPath: () => `data/v${paths++}`,
          open: (path, options) => disk.openVolume({ path, ...options }),
        };
        return run(harness as VolumeHarness);
      });
    });
});

describe('a simulated disk', () => {
  it('keeps what reached it when a thread crashes, and frees the locks of that thread', async () => {
    const lengths = new Set<number>();
    for (const seed of SEEDS)
      await simulated(async (world, system) => {
        const { disk } = world;
        await (await system.spawn(Writer, undefined, { node: 'n1' })).ask.write('/volume');
        world.crash('n1');
        await disk.lock('/volume');
        await world.sleep(200);
        expect(await disk.list('/')).toEqual(['unsynced', 'volume']);
        lengths.add((await disk.openVolume({ path: '/volume', owner: 'n1' })).open('log').lastIndex);
      }, new RandomChooser(seed));
    expect([...lengths].sort()).toEqual([1, 2]);
  });

  it('rejects writes while it is full, loses nothing, and recovers', async () => {
    await simulated(async ({ disk }) => {
      const log = (await disk.openVolume({ path: 'v', owner: 'a', create: true })).open('log', { create: true });
      const table = await disk.openTable({ path: 't', owner: 'a' });
      const writes = () =>
        Promise.all(
          [
            log.sync(),
            table.commit([[BYTES, BYTES]]),
            disk.writeFile('file', 'x'),
            disk.makeDirectory('directory'),
            disk.openVolume({ path: 'new', owner: 'a', create: true }),
          ].map(codeOf),
        );
      disk.fill();
      expect(await writes()).toEqual(Array(5).fill('TROUPE_STORAGE_FULL'));
      expect([table.get(BYTES), await codeOf(disk.remove('file'))]).toEqual([undefined, 'ok']);
      disk.free();
      expect(await writes()).toEqual(Array(5).fill('ok'));
      expect((await disk.openVolume({ path: 'v', owner: 'a' })).stores()).toEqual(['log']);
    });
  });

  it('is empty after a wipe, and fails the handles that were open', async () => {
    await simulated(async ({ disk }) => {
      const volume = await disk.openVolume({ path: 'data/v', owner: 'a', create: true });
      disk.wipe();
      expect([await disk.list('/'), await codeOf(volume.sync())]).toEqual([[], 'TROUPE_STORAGE_FAILED']);
    });
  });

  it('takes virtual time, and shares a sync among concurrent callers', async () => {
    await simulated(async (world) => {
      const volume = await world.disk.openVolume({ path: 'v', owner: 'a', create: true });
      world.disk.slow(49);
      const began = world.now;
      await Promise.all(SEEDS.map(() => volume.sync()));
      expect(world.now - began).toBe(50);
      expect(() => world.disk.slow(-1)).toThrow('non-negative integer');
    }, defaultChooser);
  });

  it('injects the enabled faults until the fault-free phase, and none if every choice is 0', async () => {
    const faults = { delayMax: 5 as Ticks, failurePerMille: 100, full: true };
    const codes = new Set<string>();
    const program: Program = async (world) => {
      for (const _ of SEEDS) codes.add(await codeOf(world.disk.writeFile('file', 'x')));
      await world.sleep(20_000);
      for (const _ of SEEDS) await world.disk.writeFile('file', 'x');
    };
    await simulated(program, defaultChooser, faults);
    expect([...codes]).toEqual(['ok']);
    for (const seed of SEEDS) await simulated(program, new RandomChooser(seed), faults);
    expect([...codes].sort()).toEqual(['TROUPE_STORAGE_FAILED', 'TROUPE_STORAGE_FULL', 'ok']);
  });

  it('keeps all or none of a failed commit', async () => {
    const sizes = new Set<number>();
    for (const seed of SEEDS) {
      const random = new RandomChooser(seed);
      let fails = false;
      const choose = (label: string, n: number): number => {
        if (label.includes('disk fails')) return fails ? n - 1 : 0;
        return label.includes('disk failure') ? n - 1 : random.choose(label, n);
      };
      const program: Program = async ({ disk }) => {
        const table = await disk.openTable({ path: 't', owner: 'a' });
        fails = true;
        expect(await codeOf(table.commit([1, 2].map((key) => [Buffer.of(key), BYTES])))).toBe('TROUPE_STORAGE_FAILED');
        fails = false;
        sizes.add((await disk.openTable({ path: 't', owner: 'a' })).keys(Buffer.of(0), Buffer.of(9), 9).length);
      };
      await simulated(program, { choose, begin: () => true }, { failurePerMille: 1 });
    }
    expect([...sizes].sort()).toEqual([0, 2]);
  });

  it('makes no choice unless it is used', async () => {
    const labels: string[] = [];
    const chooser = { choose: (label: string) => labels.push(label) * 0, begin: () => true };
    await simulated((world) => world.sleep(10), chooser, { failurePerMille: 100, full: true });
    expect(labels.filter((label) => label.includes('disk'))).toEqual([]);
    await simulated((world) => world.disk.writeFile('file', 'x'), chooser);
    expect(labels).toContain('swarm disk delay main');
  });

  it('rejects invalid fault limits', async () => {
    await expect(simulated(async () => {}, defaultChooser, { failurePerMille: 2_000 })).rejects.toThrow('0 to 1000');
  });
});
