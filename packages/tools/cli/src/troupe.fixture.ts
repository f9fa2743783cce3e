/** Runs the command line in a child process. */

import { type ChildProcess, execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export const MAIN: string = fileURLToPath(new URL('./main.fixture.ts', import.meta.url));

export interface Ran {
  /** Null if the process was killed by a signal. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs `troupe` with `args`. Calls `use` with the child process once it is spawned. */
export function troupe(args: readonly string[], use: (child: ChildProcess) => void = () => {}): Promise<Ran> {
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [MAIN, ...args], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : (error.code as number | null), stdout, stderr }),
    );
    use(child);
  });
}

/** Runs `troupe` and sends it `signal` on its first write to stderr, which is where a loaded module's logs go. */
export function troupeEndedBy(signal: NodeJS.Signals, args: readonly string[]): Promise<Ran> {
  return troupe(args, (child) => child.stderr?.once('data', () => child.kill(signal)));
}
