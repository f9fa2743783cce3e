/** The command line as its users have it: a process of its own. */

import { type ChildProcess, execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export const MAIN: string = fileURLToPath(new URL('./main.fixture.ts', import.meta.url));

export interface Ran {
  /** Null where a signal ended it. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** `use` is given the process when it has begun. */
export function troupe(args: readonly string[], use: (child: ChildProcess) => void = () => {}): Promise<Ran> {
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [MAIN, ...args], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : (error.code as number | null), stdout, stderr }),
    );
    use(child);
  });
}

/** Sends it the signal as soon as it writes to standard error, where what a module logs that is loaded goes. */
export function troupeEndedBy(signal: NodeJS.Signals, args: readonly string[]): Promise<Ran> {
  return troupe(args, (child) => child.stderr?.once('data', () => child.kill(signal)));
}
