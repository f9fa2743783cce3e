/** Measures a small program from the start of its process until it has a reply from a worker thread. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Bench } from '../harness/outcome.ts';

/** Inside the workspace, so that dependencies resolve. */
const PROJECTS = join(import.meta.dirname, '../../dist');

/** A program in plain JavaScript, so that no time goes to stripping types. */
export interface FirstReply {
  /** The text of each module by file name. `main.js` calls `replied` with its worker's echo of 7, and then exits. */
  readonly files: Readonly<Record<string, string>>;
  /** Installs packages in the project's folder. */
  install?(project: string): void;
}

const REPLIED = '\nfunction replied(echo) { console.log(JSON.stringify({ echo, milliseconds: performance.now() })); }';

/**
 * The program runs once before the samples, as it would have on a user's machine.
 *
 * @param name The name of the result.
 */
export async function firstReply({ files, install }: FirstReply, name: string = 'first-reply'): Promise<Bench> {
  mkdirSync(PROJECTS, { recursive: true });
  const project = mkdtempSync(join(PROJECTS, 'first-reply-'));
  const stopping = new AbortController();
  const close = (): void => {
    stopping.abort();
    rmSync(project, { recursive: true, force: true, maxRetries: 3 });
  };
  // An interrupted job exits without closing its workload.
  process.once('exit', close);
  for (const [file, text] of Object.entries({ ...files, 'package.json': '{ "type": "module" }' }))
    writeFileSync(join(project, file), file === 'main.js' ? text + REPLIED : text);
  install?.(project);
  // A user's process has none of the harness's flags, and no compile cache unless a library enables it.
  const { NODE_COMPILE_CACHE: _cache, NODE_OPTIONS: _options, ...env } = process.env;
  const run = async () => {
    const options = {
      cwd: project,
      env: { ...env, TMPDIR: project },
      signal: stopping.signal,
      killSignal: 'SIGKILL',
    } as const;
    const { stdout } = await promisify(execFile)(process.execPath, ['main.js'], options);
    const { echo, milliseconds } = JSON.parse(stdout) as { echo: unknown; milliseconds: number };
    return { sent: 1, handled: echo === 7 ? 1 : 0, milliseconds, figures: { [name]: milliseconds } };
  };
  await run();
  return { run, close };
}
