/** Four PBFT replicas keep a ledger while one of them lies. */
import assert from 'node:assert/strict';
import { createSystem, type System } from 'troupe';
import { generateKeys, start } from 'troupe/pbft';
import { Ledger, LIAR, ledger } from '../byzantine-ledger/ledger.ts';
import { HonestLedger } from './honest-ledger.ts';
import { format, type Part, SYSTEM } from './part.ts';
import { measureRate } from './rate.ts';

const NODES = ['n1', 'n2', 'n3', 'n4'];
const IN_FLIGHT = 256;
const BATCH = 48;
const BATCHES = 20;

export const pbft: Part = {
  title: 'PBFT',
  example: 'byzantine-ledger',
  async run() {
    await using system = await createSystem({ ...SYSTEM, nodes: 4 });
    const rate = await measureHonest(system);
    await using handle = await start(system, { ...groupOptions(), machine: Ledger });
    const expected = ledger.create();
    // The richest account can afford a whole batch, so the results do not depend on the order within it.
    async function transferBatch(): Promise<void> {
      const [from = '', , to = ''] = [...expected].sort(([, a], [, b]) => b - a).map(([name]) => name);
      const commands = Array.from({ length: BATCH }, (_, at) => ({ from, to, amount: at % 3 }));
      assert.deepEqual(
        await Promise.all(commands.map((command) => handle.propose(command, { timeout: 60_000 }))),
        commands.map((command) => ledger.apply(expected, command, undefined as never)),
      );
    }
    async function dropped(): Promise<number> {
      const counts = [...(await handle.status())].flatMap(([node, status]) =>
        node === LIAR || status instanceof Error ? [] : Object.values(status.dropped),
      );
      return counts.reduce((sum, count) => sum + count, 0);
    }
    for (let batch = 0; batch < BATCHES; batch++) await transferBatch();
    assert.deepEqual(await handle.read(null, { timeout: 60_000 }), expected);
    return {
      rate: `${rate} transfers/s on 4 replicas`,
      load: `transfers in memory with no faulty replica, ${IN_FLIGHT} in flight`,
      fault: `the primary ${LIAR} lied; the others dropped ${format(await dropped())} messages`,
      check: `${format(BATCHES * BATCH)} results and the balances match an unreplicated ledger`,
    };
  },
};

const groupOptions = () => ({ nodes: NODES, keys: generateKeys({ nodes: NODES }), storage: 'memory' }) as const;

async function measureHonest(system: System): Promise<string> {
  await using handle = await start(system, { ...groupOptions(), machine: HonestLedger });
  const transfers = [
    { from: 'ada', to: 'bo', amount: 1 },
    { from: 'bo', to: 'ada', amount: 1 },
  ] as const;
  const transfer = (n: number) => handle.propose(transfers[n % 2 === 0 ? 0 : 1], { timeout: 60_000 });
  return await measureRate(transfer, { callers: IN_FLIGHT, warmUp: 2_000 });
}
