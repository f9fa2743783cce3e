/** A system to watch in the inspector: Raft, ABD, PBFT, the DHT, locks, entities, a saga, a workflow and a queue. */
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { inspect } from 'troupe/inspector';
import { check } from './check.ts';
import { NODES, startPlayground } from './playground.ts';

const USAGE = `Usage: node examples/playground/main.ts [--serve]

Starts several services under light load, and prints the URL of their inspector.
Without --serve, it kills the Raft leader through the inspector, waits for the next one and exits.
With --serve, it runs until SIGTERM or Ctrl+C.`;

const args = process.argv.slice(2);
if (args.includes('--help')) console.log(USAGE);
else if (args.every((arg) => arg === '--serve')) await run(args.length > 0);
else {
  console.error(`Invalid arguments: ${args.join(' ')}\n\n${USAGE}`);
  process.exitCode = 2;
}

async function run(serves: boolean): Promise<void> {
  const interrupted = serves && Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
  using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-playground-'));
  // The page shows the failures, so logging is off. A visitor may kill nodes more often than the default limit allows.
  await using system = await createSystem({
    nodes: NODES.map((name) => ({ name, restarts: 1_000 })),
    trace: true,
    logLevel: 'fatal',
    supervision: { intensity: 1_000 },
    handleSigterm: false,
  });
  const load = new AbortController();
  try {
    await startPlayground(system, directory.path, load.signal);
    const inspector = await inspect(system, { state: true, actions: true });
    console.log(`Listening on ${inspector}`);
    if (serves) console.log('Open "Consensus" and kill or isolate a leader. Press Ctrl+C to stop.');
    await (interrupted || check(inspector));
    if (!serves) console.log('To explore it yourself, run this again with --serve.');
  } finally {
    load.abort();
  }
}
