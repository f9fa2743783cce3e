/** Four PBFT replicas keep a ledger while one of them lies. */
import assert from 'node:assert/strict';
import { createSystem } from 'troupe';
import { generateKeys, start } from 'troupe/pbft';
import { Ledger, LIAR, ledger } from '../byzantine-ledger/ledger.ts';
import { format, type Part, perSecond, SYSTEM } from './part.ts';

const BATCH = 48;

export const pbft: Part = {
  title: 'PBFT',
  example: 'byzantine-ledger',
  async run() {
    const nodes = ['n1', 'n2', 'n3', 'n4'];
    await using system = await createSystem({ ...SYSTEM, nodes: 4 });
    await using handle = await start(system, {
      machine: Ledger,
      nodes,
      keys: generateKeys({ nodes }),
      storage: 'memory',
    });
    const expected = ledger.create();
    let transfers = 0;
    // The richest account can afford a whole batch, so the results do not depend on the order within it.
    async function transferBatch(): Promise<void> {
      const [from = '', , to = ''] = [...expected].sort(([, a], [, b]) => b - a).map(([name]) => name);
      const commands = Array.from({ length: BATCH }, (_, at) => ({ from, to, amount: at % 3 }));
      assert.deepEqual(
        await Promise.all(commands.map((command) => handle.propose(command, { timeout: 60_000 }))),
        commands.map((command) => ledger.apply(expected, command, undefined as never)),
      );
      transfers += BATCH;
    }
    async function dropped(): Promise<number> {
      const counts = [...(await handle.status())].flatMap(([node, status]) =>
        node === LIAR || status instanceof Error ? [] : Object.values(status.dropped),
      );
      return counts.reduce((sum, count) => sum + count, 0);
    }
    const startedAt = performance.now();
    while (performance.now() - startedAt < 3_000 || transfers < 10 * BATCH) await transferBatch();
    const rate = perSecond(transfers, startedAt);
    assert.deepEqual(await handle.read(null, { timeout: 60_000 }), expected);
    return {
      rate: `${rate} transfers/s on 4 replicas`,
      fault: `the primary ${LIAR} lied; the others dropped ${format(await dropped())} messages`,
      check: `${format(transfers)} results and the balances match an unreplicated ledger`,
    };
  },
};
