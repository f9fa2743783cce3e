/**
 * The command line, `npx troupe COMMAND`. Exit codes: 0 for success, 1 if the command found a problem, 2 for a usage
 * error.
 */

import { readFileSync } from 'node:fs';
import * as module from 'node:module';
import { type Command, UsageError } from './command.ts';

// Compiling modules takes much of a short command's time. Old Node.js versions lack this function, and must still reach
// the version check below.
module.enableCompileCache?.();

const COMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  init: async () => (await import('./init.ts')).init,
  doctor: async () => (await import('./doctor.ts')).doctor,
  sim: async () => (await import('./sim.ts')).sim,
  explore: async () => (await import('./explore.ts')).explore,
  check: async () => (await import('./check.ts')).check,
  raft: async () => (await import('./raft.ts')).raft,
  pbft: async () => (await import('./pbft.ts')).pbft,
  bench: async () => (await import('./bench.ts')).bench,
  cluster: async () => (await import('./cluster.ts')).cluster,
  backup: async () => (await import('./backup.ts')).backup,
  data: async () => (await import('./data.ts')).data,
  accept: async () => (await import('./accept.ts')).accept,
  compact: async () => (await import('./compact.ts')).compact,
  preflight: async () => (await import('./preflight.ts')).preflight,
  compare: async () => (await import('./compare.ts')).compare,
  members: async () => (await import('./members.ts')).members,
};

async function help(): Promise<string> {
  const lines = Object.entries(COMMANDS).map(async ([name, load]) => `  ${name.padEnd(10)} ${(await load()).summary}`);
  return `Usage: troupe COMMAND [OPTION …]

${(await Promise.all(lines)).join('\n')}

  --help     Prints this help. Use "troupe COMMAND --help" for a command's options.
  --version  Prints the version.
`;
}

/** Reads package.json, which is one directory up both in the sources and in the published package. */
function version(): string {
  const manifest = readFileSync(new URL('../package.json', import.meta.url), 'utf8');
  return (JSON.parse(manifest) as { version: string }).version;
}

async function main(args: readonly string[]): Promise<number> {
  const [first, ...rest] = args;
  if (first === undefined || first === '--help' || first === '-h' || first === 'help') {
    process.stdout.write(await help());
    return first === undefined ? 2 : 0;
  }
  if (first === '--version') {
    process.stdout.write(`${version()}\n`);
    return 0;
  }
  const load = Object.hasOwn(COMMANDS, first) ? COMMANDS[first] : undefined;
  if (load === undefined)
    throw new UsageError('', `Expected a command (${Object.keys(COMMANDS).join(', ')}), got '${first}'.`);
  const command = await load();
  if (rest.includes('--help') || rest.includes('-h')) {
    process.stdout.write(command.help);
    return 0;
  }
  const { mustBeSupported } = await import('@troupe/threads');
  mustBeSupported();
  return await command.run(rest);
}

/** Runs the command line with the given arguments, and sets `process.exitCode`. */
export async function runCli(args: readonly string[]): Promise<void> {
  // Exit quietly if the reader closes the pipe, as `| head` does.
  for (const stream of [process.stdout, process.stderr])
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EPIPE') throw error;
      process.exit();
    });

  try {
    process.exitCode = await main(args);
  } catch (error) {
    if (args.includes('--json')) printErrorAsJson(error);
    else if (!(error instanceof UsageError)) throw error;
    else {
      process.stderr.write(
        `troupe: ${error.message} Try: ${['troupe', error.command, '--help'].filter(Boolean).join(' ')}\n`,
      );
      process.exitCode = 2;
    }
  }
}

function printErrorAsJson(error: unknown): void {
  const { name, message } = error instanceof Error ? error : { name: 'Error', message: String(error) };
  // JSON.stringify omits `code` if it is undefined.
  const fields = { name, code: (error as { code?: unknown } | null)?.code, message };
  process.stdout.write(`${JSON.stringify({ ok: false, error: fields })}\n`);
  process.exitCode = error instanceof UsageError ? 2 : 1;
}
