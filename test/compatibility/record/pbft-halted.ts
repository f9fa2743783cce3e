/**
 * `node pbft-halted.ts DIRECTORY` writes the stores of a PBFT group that release 0565a5db has halted. Two restarted
 * replicas answer a resumed watch differently from the others, and no later checkpoint gets a quorum.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';

const crashing = new Set<string>();

export const Watched = pbft.definePbft(import.meta, 'Watched', pbft.keyValue({ changesMax: 8 }), {
  pbft: { checkpointInterval: 4 },
  core(cryptographyOf) {
    const core = pbft.pbft(cryptographyOf);
    return {
      ...core,
      step(state, event, out) {
        if (crashing.delete(state.settings.self)) throw new Error('a crash');
        core.step(state, event, out);
      },
    };
  },
});

const directory = process.argv[2] as string;
const nodes = { a: 'main', b: 'main', c: 'main', d: 'main' };
const keys = pbft.generateKeys({ nodes: Object.keys(nodes) });
await pbft.writeKeys(join(directory, 'keys'), keys);
await using system = await createSystem({ logLevel: 'fatal' });
const storage = { directory: join(directory, 'data'), create: true };
await using handle = await pbft.start(system, { machine: Watched, nodes, keys, storage });
const put = (key: string, value: number) => handle.propose({ kind: 'put', key, value }, { timeout: 8_000 });

await put('colour', 1);
for (let value = 0; value < 16; value++) await put('clock', value);
for (const name of ['c', 'd']) {
  crashing.add(name);
  await sleep(2_000);
}
await using watcher = await pbft.attach(system, { machine: Watched, keys });
await watcher.read({ kind: 'changes', after: 1, from: 'colour', to: 'd' });
for (let value = 0; value < 100; value++) {
  if (
    await put('last', value).then(
      () => true,
      () => false,
    )
  )
    continue;
  console.log(`The group halted after it acknowledged the value ${value - 1}.`, await handle.status());
  break;
}
