/**
 * Actors on several threads count the identifiers in a folder, and one thread is killed halfway.
 * A single-threaded count then verifies that nothing was lost or counted twice. See `npm start -- --help`.
 */

import { once } from 'node:events';
import { createSystem, type System } from 'troupe';
import { LiveView } from 'troupe/live';
import '../textbook/outlive-reader.ts';
import { buildIndex, PIECE_TIMEOUT } from './indexing.ts';
import { type Options, readOptions, USAGE, UsageError } from './options.ts';
import { plainCount, readOnce } from './plain-count.ts';
import { progressLine } from './progress-line.ts';
import { makeReport, type Report, renderReport } from './report.ts';
import { Timeline } from './timeline.ts';

const EXIT = { unequal: 1, failed: 1, usage: 2, SIGINT: 130, SIGTERM: 143 } as const;

process.exitCode = await main(process.argv.slice(2));

async function main(args: readonly string[]): Promise<number> {
  const interruption = new AbortController();
  let interruptedBy: 'SIGINT' | 'SIGTERM' | undefined;
  const interrupt = (signal: NodeJS.Signals): void => {
    // On a second signal, exit without waiting for a clean shutdown.
    if (interruptedBy !== undefined) process.exit(EXIT[interruptedBy]);
    interruptedBy = signal as 'SIGINT' | 'SIGTERM';
    interruption.abort(new Error(`interrupted by ${signal}`));
  };
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt);
  try {
    const options = readOptions(args);
    if (options === undefined) {
      process.stdout.write(USAGE);
      return 0;
    }
    const { signal } = interruption;
    // The timeline shows supervision events, so logging is off. Signals are handled above.
    await using system = await createSystem({
      // A reader blocks its thread while it counts, which is not a hang.
      nodes: Array.from({ length: options.nodes }, (_, at) => ({ name: `n${at + 1}`, hangTimeout: PIECE_TIMEOUT })),
      logLevel: 'fatal',
      handleSigterm: false,
    });
    if (options.isInspected) {
      const { inspect } = await import('troupe/inspector');
      process.stderr.write(`Inspector: ${await inspect(system)}\n`);
      await waitForEnter('Open it, and press Enter to start the job.', signal);
    }
    const report = await run(system, options, signal);
    process.stdout.write(options.isJson ? `${JSON.stringify(report)}\n` : renderReport(report));
    if (options.isInspected) await waitForEnter('Press Enter to exit.', signal);
    return report.proof.isEqual ? 0 : EXIT.unequal;
  } catch (error) {
    if (args.includes('--json')) process.stdout.write(`${JSON.stringify({ error: errorData(error) })}\n`);
    else if (error instanceof UsageError) process.stderr.write(`${error.message}\n\n${USAGE}`);
    else if (interruptedBy !== undefined) process.stderr.write(`Stopped cleanly: interrupted by ${interruptedBy}.\n`);
    else console.error(error);
    if (interruptedBy !== undefined) return EXIT[interruptedBy];
    return error instanceof UsageError ? EXIT.usage : EXIT.failed;
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}

function errorData(error: unknown): Readonly<Record<string, unknown>> {
  if (!(error instanceof Error)) return { message: String(error) };
  // JSON.stringify omits `code` if it is undefined.
  return { name: error.name, code: (error as { code?: unknown }).code, message: error.message };
}

/** The job takes only seconds, which would leave no time to open the inspector. Without a terminal, it does not wait. */
async function waitForEnter(prompt: string, signal: AbortSignal): Promise<void> {
  if (!process.stdin.isTTY) return;
  process.stderr.write(`${prompt}\n`);
  const events = ['data', 'end'].map((event) => once(process.stdin.resume(), event, { signal }));
  await Promise.race(events).finally(() => process.stdin.pause());
}

async function run(system: System, options: Options, signal: AbortSignal): Promise<Report> {
  let heading = 'starting';
  using view = new LiveView(system, { heading: () => [heading] });
  await readOnce(options, signal);
  const timeline = new Timeline(({ what }) => view.log(what));
  system.onEvent((event) => timeline.add(event));

  const since = Date.now();
  const index = await buildIndex(system, {
    folder: options.folder,
    isAll: options.isAll,
    kill: options.kill,
    signal,
    onProgress: ({ pieces, isListed }) => {
      heading = progressLine(isListed ? 'indexing' : 'listing ', pieces.merged, pieces.listed, 'pieces');
    },
  });
  const indexedAt = performance.now();
  view.log(`indexed ${index.files} files; verifying with a single-threaded count`);
  const plain = await plainCount(options, since, signal, (files) => {
    heading = progressLine('counting', files, index.files, 'files');
  });
  const seconds = { index: (indexedAt - index.startedAt) / 1_000, plain: (performance.now() - indexedAt) / 1_000 };
  return makeReport(options, index, plain, seconds, timeline);
}
