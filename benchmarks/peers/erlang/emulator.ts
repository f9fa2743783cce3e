/** Runs the Erlang peer in its own VM. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Bench } from '../../harness/outcome.ts';
import { startLinePeer } from '../line-peer.ts';

const MODULE = 'troupe_peer';
/** The main module is last, so that its compiled file marks a complete build. */
const MODULES = ['troupe_savina', 'troupe_savina_otp', MODULE];
const SOURCES = MODULES.map((name) => path.join(import.meta.dirname, `${name}.erl`));

/** The OTP release on the PATH, or undefined where there is none. */
export function erlangRelease(): string | undefined {
  const program = 'io:format("~s", [erlang:system_info(otp_release)]), halt().';
  try {
    return execFileSync('erl', ['-noshell', '-eval', program], { stdio: ['ignore', 'pipe', 'ignore'] }).toString();
  } catch {
    return undefined;
  }
}

export function startEmulator(workload: string, schedulers: number): Promise<Bench> {
  const options = ['+S', `${schedulers}:${schedulers}`, '-noshell', '-pa', compiled(), '-s', MODULE, 'main'];
  return startLinePeer('erl', options, workload);
}

/** Compiles into a temporary folder named after the source, so that a run compiles once; the rename is atomic. */
function compiled(): string {
  const text = SOURCES.map((source) => readFileSync(source, 'utf8')).join('');
  const digest = createHash('sha256').update(text).digest('hex').slice(0, 16);
  const folder = path.join(os.tmpdir(), `${MODULE}-${digest}`);
  if (existsSync(path.join(folder, `${MODULE}.beam`))) return folder;
  const building = path.join(folder, `building-${process.pid}`);
  mkdirSync(building, { recursive: true });
  execFileSync('erlc', ['-o', building, ...SOURCES], { stdio: ['ignore', 'inherit', 'inherit'] });
  for (const name of MODULES) renameSync(path.join(building, `${name}.beam`), path.join(folder, `${name}.beam`));
  return folder;
}
