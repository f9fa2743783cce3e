/** V8's flags are the process's: each case has its own. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const PROGRAM = fileURLToPath(new URL('./node-inspector.fixture.ts', import.meta.url));
const USUAL = { refuses: true, compares: true, flagIsOn: false, cachedCodeIsValid: true };
/** A function that has been compiled to machine code keeps its bytecode for longer than a test would wait. */
const DROPS_CODE = ['--expose-gc', '--stress-flush-code', '--no-opt', '--no-maglev', '--no-sparkplug'];

async function run(flags: readonly string[], ordeal = '', intrinsics = ''): Promise<unknown> {
  const env = { ...process.env, TROUPE_V8_INTRINSICS: intrinsics };
  const command = [...process.execArgv.filter((flag) => flag.startsWith('--wasm')), ...flags, PROGRAM, ordeal];
  return JSON.parse((await promisify(execFile)(process.execPath, command, { env })).stdout);
}

it.each([
  ['as Node comes', [], ''],
  ['after the collector has dropped unused code', DROPS_CODE, 'collector'],
  ['under a debugger, a profiler and coverage', [], 'tools'],
  ['after the stack has overflowed in a comparison', [], 'overflow'],
  ['where eight threads begin to at once', [], 'threads'],
  ['with frozen intrinsics', ['--frozen-intrinsics'], ''],
])('hidden classes are compared, and V8’s flags are left as they were, %s', async (_when, flags, ordeal) => {
  expect(await run(flags, ordeal)).toEqual(USUAL);
});

it('a flag that the program was started with stays on', async () => {
  expect(await run(['--allow-natives-syntax'])).toEqual({ ...USUAL, flagIsOn: true });
});

it.each([
  ['TROUPE_V8_INTRINSICS is off', [], 'off'],
  ['the process has to ask for permissions', ['--permission', '--allow-fs-read=*'], ''],
  ['no code is made of strings', ['--disallow-code-generation-from-strings'], ''],
])('properties are listed where %s', async (_when, flags, intrinsics) => {
  expect(await run(flags, '', intrinsics)).toEqual({ ...USUAL, compares: false });
});
