/** V8 flags apply to the whole process, so each case runs in its own. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const PROGRAM = fileURLToPath(new URL('./node-inspector.fixture.ts', import.meta.url));
const USUAL = { refuses: true, compares: true, flagIsOn: false, cachedCodeIsValid: true };
/** Disables the optimizing compilers, because optimized functions keep their bytecode longer than a test can wait. */
const DROPS_CODE = ['--expose-gc', '--stress-flush-code', '--no-opt', '--no-maglev', '--no-sparkplug'];

async function run(flags: readonly string[], ordeal = '', intrinsics = ''): Promise<unknown> {
  const env = { ...process.env, TROUPE_V8_INTRINSICS: intrinsics };
  const command = [...process.execArgv.filter((flag) => flag.startsWith('--wasm')), ...flags, PROGRAM, ordeal];
  return JSON.parse((await promisify(execFile)(process.execPath, command, { env })).stdout);
}

it.each([
  ['with default flags', [], ''],
  ['after garbage collection has flushed unused code', DROPS_CODE, 'collector'],
  ['under a debugger, a profiler and coverage', [], 'tools'],
  ['after the stack has overflowed in a comparison', [], 'overflow'],
  ['when eight threads start concurrently', [], 'threads'],
  ['with frozen intrinsics', ['--frozen-intrinsics'], ''],
])('hidden classes are compared and V8 flags are restored %s', async (_when, flags, ordeal) => {
  expect(await run(flags, ordeal)).toEqual(USUAL);
});

it('a flag that the program was started with stays on', async () => {
  expect(await run(['--allow-natives-syntax'])).toEqual({ ...USUAL, flagIsOn: true });
});

it.each([
  ['TROUPE_V8_INTRINSICS is off', [], 'off'],
  ['the permission model is enabled', ['--permission', '--allow-fs-read=*'], ''],
  ['code generation from strings is disallowed', ['--disallow-code-generation-from-strings'], ''],
])('properties are enumerated instead when %s', async (_when, flags, intrinsics) => {
  expect(await run(flags, '', intrinsics)).toEqual({ ...USUAL, compares: false });
});
