import { spawn } from 'node:child_process';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { ROOT } from './workspace.ts';

const BIN = join(ROOT, 'node_modules', '.bin');

/** Node.js caches modules here with their types stripped, which more than halves the time to start a program. */
export const COMPILE_CACHE = {
  NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] ?? join(tmpdir(), 'node-compile-cache'),
};

/** Makes V8 count buffers towards the limit of its heap, in place of a separate limit. The flag has its own compile cache. */
export const FEWER_COLLECTIONS = '--external-memory-accounted-in-global-limit';

/** An environment whose PATH starts with the workspace's tools, including its Node.js. */
export const TOOL_ENV = { ...process.env, ...COMPILE_CACHE, PATH: `${BIN}${delimiter}${process.env['PATH'] ?? ''}` };

/** Runs a workspace tool with inherited output, and returns whether it succeeded. */
export function runTool([program, ...args]: readonly [string, ...string[]], cwd: string = ROOT): Promise<boolean> {
  const child = spawn(program, args, { cwd, env: TOOL_ENV, stdio: ['ignore', 'inherit', 'inherit'] });
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code) => resolve(code === 0));
  });
}
