import childProcess from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { NO_BROKER_FAULTS, type ProcessSimulation, RandomChooser, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';
import { testDirectory } from '../../directories.ts';
import { passes } from './scenario.fixture.ts';

const CURRENT = {} as const;

function replace(path: string): void {
  fs.writeFileSync(`${path}.new`, 'whole');
  fs.renameSync(`${path}.new`, path);
}

function recreate(path: string): void {
  fs.rmSync(path, { force: true });
  replace(path);
}

it.each<[string, (path: string) => void, string[]]>([
  ['inside an overwrite', (path) => fs.writeFileSync(path, 'whole'), ['', 'whole']],
  ['between two calls', recreate, ['missing', 'whole']],
  ['around a rename', replace, ['whole']],
])('a kill %s leaves what a real one does', async (_name, save, expected) => {
  const path = join(testDirectory(), 'file');
  fs.writeFileSync(path, 'whole');
  const found = new Set<string>();
  const simulation: ProcessSimulation<{ a: unknown }> = {
    ...CURRENT,
    name: 'files',
    safetyTicks: 1_000,
    faults: { broker: NO_BROKER_FAULTS, processes: { lengthMax: 20, powerLoss: false } },
    processes: {
      a() {
        found.add(fs.existsSync(path) ? fs.readFileSync(path, 'utf8') : 'missing');
        setInterval(() => save(path), 100);
        setInterval(async () => save(path), 100);
      },
    },
    run: (world) => world.sleep(1_000),
  };
  for (let seed = 0; seed < 15; seed++) {
    const { violation, evidence } = await runProcesses(simulation, new RandomChooser(seed));
    expect([violation, evidence?.errors]).toEqual([undefined, {}]);
  }
  expect([...found].sort()).toEqual(expected);
});

it.each<[string, () => unknown, number[]]>([
  ['process.exit', () => process.exit(3), [3]],
  ['a second exit in a listener', () => process.on('exit', () => process.exit(2)).exit(), [0]],
  ['an uncaught error', () => JSON.parse(''), [1]],
  ['SIGTERM', () => process.kill(process.pid), []],
  ['SIGKILL', () => process.kill(process.pid, 'SIGKILL'), []],
])("calls the 'exit' listeners as Node.js does after %s", async (_name, end, expected) => {
  const codes: number[] = [];
  const { exits } = await passes(
    { a: () => void process.on('exit', (code) => codes.push(code)) },
    async (world) => {
      await world.call('a', () => void setTimeout(end, 50));
      await world.sleep(100);
    },
    CURRENT,
  );
  expect([codes, exits.length]).toEqual([expected, 1]);
});

it("reports an 'exit' listener that cannot be simulated, and does not fail the run", async () => {
  const a = () => void process.on('SIGTERM', () => process.exit()).on('exit', () => childProcess.execSync('exit'));
  const { evidence } = await passes({ a }, (world) => world.restart('a'), CURRENT);
  expect(evidence?.errors).toEqual({});
  expect(Object.keys(evidence?.caveats ?? {})).toEqual([expect.stringMatching(/'exit' listener.*execSync/)]);
});

it('does not repeat the names of temporary directories', async () => {
  const prefix = join(testDirectory(), 'x');
  const names = new Set<string>();
  const main = (): void => {
    for (let round = 0; round < 2; round++) {
      const path = fs.mkdtempSync(prefix);
      names.add(path);
      fs.rmdirSync(path);
    }
  };
  await passes({ a: main, b: main }, (world) => world.restart('a'), CURRENT);
  expect(names.size).toBe(6);
});
