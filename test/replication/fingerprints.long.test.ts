/** An unchanged program has the same fingerprints wherever it runs, and however it is built. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { fingerprintsOf } from '@troupe/replication/internal';
import { type BuildOptions, build } from 'esbuild';
import { troupePlugin } from 'troupe/bundler';
import { RandomChooser, runProcesses } from 'troupe/sim';
import { afterAll, expect, test } from 'vitest';

const scratch = join(import.meta.dirname, '../../tmp');
mkdirSync(scratch, { recursive: true });
const root = mkdtempSync(join(scratch, 'fingerprints-'));
afterAll(() => rmSync(root, { recursive: true }));

const fingerprintAt = (url: string): number => fingerprintsOf({ url }, 'Bank').at(['on', 'deposit']);

/** Writes a program that prints its fingerprints without starting a group. */
function program(fee: number): string {
  const folder = mkdtempSync(join(root, 'build-'));
  const files = {
    'package.json': '{ "type": "module" }',
    'fees.ts': `export const withFee = (cents: number): number => cents - ${fee};`,
    'bank.ts': `import { fingerprintsOf } from '@troupe/replication/internal';
      import { defineReplicated, replicated } from 'troupe/compose';
      import { withFee } from './fees.ts';
      const table = replicated({ init: () => ({ total: 0 }), on: { deposit: (state, cents: number) => (state.total += withFee(cents)) } });
      export const Bank = defineReplicated(import.meta, 'Bank', table, 'raft');
      export const fingerprint = fingerprintsOf(import.meta, 'Bank').at(['on', 'deposit']);
      export const url = ((meta) => meta.url)(import.meta, 0);`,
    '../worker.mjs': `import { parentPort } from 'node:worker_threads';
      parentPort.postMessage((await import(process.argv[2])).fingerprint);`,
    'main.ts': `import { once } from 'node:events';
      import { Worker } from 'node:worker_threads';
      import { fingerprint, url } from './bank.ts';
      const thread = new Worker(process.argv[2], { argv: [url] });
      console.log(JSON.stringify([fingerprint, ...(await once(thread, 'message'))]));`,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return folder;
}

const urlIn = (folder: string): string => pathToFileURL(join(folder, 'bank.ts')).href;

/** Returns the fingerprints on the main thread and on a worker thread. */
async function run(main: string): Promise<number[]> {
  return JSON.parse((await promisify(execFile)(process.execPath, [main, join(root, 'worker.mjs')])).stdout);
}

async function bundle(folder: string, options: BuildOptions): Promise<string> {
  const outdir = mkdtempSync(join(folder, 'dist-'));
  const shared = {
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: ['troupe', '@troupe/*'],
  } satisfies BuildOptions;
  await build({
    ...shared,
    ...options,
    absWorkingDir: folder,
    entryPoints: ['main.ts'],
    outdir,
    plugins: [troupePlugin.esbuild()],
  });
  return join(outdir, 'main.js');
}

test('replication: threads agree on the fingerprints of source files', async () => {
  const folder = program(10);
  const expected = fingerprintAt(urlIn(folder));
  expect(expected).not.toBe(0);
  expect(await run(join(folder, 'main.ts'))).toEqual([expected, expected]);
});

test('replication: a minified bundle has the fingerprints of its sources, and a rebuild shows an edit', async () => {
  const folder = program(10);
  const old = fingerprintAt(urlIn(folder));
  const first = await bundle(folder, { minify: true });
  writeFileSync(join(folder, 'fees.ts'), 'export const withFee = (cents: number): number => cents - 20;');
  const edited = fingerprintAt(urlIn(folder));
  const second = await bundle(folder, {});
  for (const name of ['bank.ts', 'fees.ts']) rmSync(join(folder, name));
  expect(edited).not.toBe(old);
  expect([await run(first), await run(second)]).toEqual([
    [old, old],
    [edited, edited],
  ]);
});

test('replication: a simulated process reads the same fingerprints', async () => {
  const url = urlIn(program(30));
  let simulated: unknown;
  const { violation } = await runProcesses(
    {
      name: 'fingerprints',
      faults: false,
      processes: { a: async () => fingerprintAt(url) },
      async run(world) {
        await world.whenUp('a');
        simulated = await world.call('a', async (fingerprint) => fingerprint);
      },
    },
    new RandomChooser(1),
  );
  expect([violation, simulated]).toEqual([undefined, fingerprintAt(urlIn(program(30)))]);
});
