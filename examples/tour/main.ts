/**
 * `npm start`: actors and the four protocols, each with a rate, a fault and a check of its result. With a folder or any
 * option, it runs only the indexer. See `npm start -- --help`.
 */
import { availableParallelism, constants } from 'node:os';
import '../textbook/outlive-reader.ts';
import { runParts } from './part.ts';

if (process.argv.length > 2) await import('../index-words/main.ts');
else {
  // Unlike the default action of a signal, `process.exit` runs the listener that removes Raft's files.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const)
    process.on(signal, () => {
      console.error(`\nInterrupted by ${signal}.`);
      process.exit(128 + constants.signals[signal]);
    });
  console.log(`A tour of Troupe in six parts (CPU cores: ${availableParallelism()})`);
  console.log('Each rate is measured after a short warm-up, and before the fault.\n');
  // The indexer and `--help` do not wait for the protocols to load.
  const { PARTS } = await import('./all-parts.ts');
  process.exitCode = await runParts(PARTS, (text) => process.stdout.write(text));
}
