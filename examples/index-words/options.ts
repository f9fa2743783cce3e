/** The command-line options of `npm start`. */

import { opendirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

export interface Options {
  readonly folder: string;
  readonly nodes: number;
  /** The node to kill halfway, if any. */
  readonly kill: string | undefined;
  readonly top: number;
  /** Whether generated files are counted too. */
  readonly isAll: boolean;
  readonly isJson: boolean;
  /** Whether to show the job in the browser. */
  readonly isInspected: boolean;
}

export const USAGE = `Usage: npm start [-- FOLDER] [--nodes N] [--kill NODE|none] [--top N] [--all] [--json] [--inspect] [--help]

Without arguments, runs a tour of actors, Raft, PBFT, snapshots and the DHT.

With a folder or an option, counts the identifiers in the UTF-8 and UTF-16 files under FOLDER (default: this project's
node_modules), using actors on several threads. Kills one thread halfway and recovers. Then checks the result against a
single-threaded count.

  --nodes N    The number of worker threads. Default: one per CPU core, and at least 2.
  --kill NODE  The node to kill, or none. Default: n2, or n1 if there is only one node.
  --top N      How many of the most frequent identifiers to show. Default: 10.
  --all        Also counts generated files: source maps, minified code, tool caches and lock files.
  --json       Prints one JSON object. Use \`npm start --silent\` to suppress npm's own output.
  --inspect    Prints the URL of a live view for the browser. In a terminal, waits for Enter before and after the job.

Exit code: 0 if the counts are equal, 1 if they differ or an error occurs, 2 for a usage error, 130 after Ctrl+C.
`;

/** Limited because every pair of nodes needs ring buffers in shared memory. */
const NODES_MAX = 64;
const TOP_MAX = 1_000;

export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/**
 * Returns undefined for `--help`.
 *
 * @throws UsageError
 */
export function readOptions(args: readonly string[]): Options | undefined {
  const { values, positionals } = parse(args);
  if (values.help) return undefined;
  if (positionals.length > 1)
    throw new UsageError(`Expected at most one folder, got ${positionals.length}: ${positionals.join(', ')}.`);
  const folder =
    positionals[0] === undefined
      ? join(import.meta.dirname, '..', '..', 'node_modules')
      : resolve(callerDirectory(), positionals[0]);
  mustBeFolder(folder);
  // The default grows to include the node to kill, so that a command works on any machine.
  const nodesMin = Number(values.kill?.match(/^n(\d+)$/)?.[1] ?? 0);
  const nodesDefault = Math.min(Math.max(2, nodesMin, availableParallelism()), NODES_MAX);
  const nodes = integer('--nodes', values.nodes ?? String(nodesDefault), NODES_MAX);
  const kill = values.kill ?? (nodes === 1 ? 'n1' : 'n2');
  const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
  if (kill !== 'none' && !names.includes(kill))
    throw new UsageError(`Expected --kill to name a node (${names.join(', ')}) or none, got ${kill}.`);
  return {
    folder,
    nodes,
    kill: kill === 'none' ? undefined : kill,
    top: integer('--top', values.top, TOP_MAX),
    isAll: values.all,
    isJson: values.json,
    isInspected: values.inspect,
  };
}

/** Returns the directory that the user ran the command in. npm runs scripts in the project root. */
function callerDirectory(): string {
  const { npm_lifecycle_event: script, INIT_CWD: calledAt } = process.env;
  return (script === 'start' ? calledAt : undefined) ?? process.cwd();
}

function mustBeFolder(folder: string): void {
  try {
    opendirSync(folder).closeSync();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const why =
      code === 'ENOENT' ? 'does not exist' : code === 'ENOTDIR' ? 'is not a folder' : `cannot be read (${code})`;
    throw new UsageError(`Expected a folder, got ${folder}, which ${why}.`);
  }
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        nodes: { type: 'string' },
        kill: { type: 'string' },
        top: { type: 'string', default: '10' },
        all: { type: 'boolean', default: false },
        json: { type: 'boolean', default: false },
        inspect: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    });
  } catch (error) {
    // Keep only the first sentence. The rest is advice about arguments that start with a dash.
    const [why] = String((error as Error).message).split('. ');
    throw new UsageError(`Invalid arguments: ${why}.`);
  }
}

function integer(option: string, text: string, max: number): number {
  const value = Number(text);
  if (!/^\d+$/.test(text) || value < 1 || value > max)
    throw new UsageError(`Expected ${option} to be an integer from 1 to ${max}, got '${text}'.`);
  return value;
}
