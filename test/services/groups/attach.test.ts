/** Attaching to Raft, Paxos and PBFT from owners that cannot spawn a listener, or only outside a handler. */
import type { System } from 'troupe';
import * as entity from 'troupe/entity';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { defineActorSimulation, RandomChooser, runActors } from 'troupe/sim';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it, vi } from 'vitest';
import { sampleMatrix } from '../../matrix.ts';
import { List as PaxosList } from '../../paxos/fixtures/machines.ts';
import { List as PbftList } from '../../pbft/fixtures/machines.ts';
import { EntityWriter, LastWriter, optionsOf, SERVICES } from './fixtures/attachers.ts';
import { Ledger, Store } from './fixtures/machines.ts';
import { outcomeOf, simulate } from './fixtures/simulated.ts';

sampleMatrix();

const nodes = { a: 'main', b: 'main', c: 'main', d: 'main' };
const keys = pbft.generateKeys({ nodes: Object.keys(nodes) });
const OTHERS = { raft: Store, paxos: PaxosList, pbft: PbftList };

describe.each(['raft', 'paxos', 'pbft'] as const)('%s.attach', (protocol) => {
  const target = { protocol, keys };
  const service = SERVICES[protocol];
  const start = (system: System) =>
    service.start(system, { ...optionsOf(target), nodes, storage: { directory: 'data', create: true } });

  it('works for an entity, during a drain and in a stopped hook', async () => {
    const log = await simulate(['a'], async (world) => {
      await world.call('a', async (system) => {
        await system.spawn(LastWriter, { target, key: 'first attach in the hook' });
        const busy = await system.spawn(LastWriter, { target, key: 'cached in the hook' });
        await start(system);
        await entity.start(system, { entities: [EntityWriter], storage: 'memory', processes: ['a'] });
        await system.entity(EntityWriter, 'e').ask.put(target);
        busy.tell.put('queued');
        void system.drain();
      });
      await world.sleep(5_000);
      await world.start('a');
      const written = await world.call('a', async (system) => {
        using store = new raft.KeyValueStore(await start(system));
        return (await store.handle.read({ kind: 'range', from: '' })) as { entries?: readonly { key: string }[] };
      });
      const expected = ['cached in the hook', 'entity', 'first attach in the hook', 'queued'];
      expect(written.entries?.map(({ key }) => key)).toEqual(expected);
    });
    expect(JSON.parse(log)).toMatchObject([{ text: 'created a new, empty store' }]);
  });

  it('rejects a group that does not run, and another definition', () =>
    simulate(['a'], async (world) => {
      await world.call('a', async (system) => {
        await expect(service.attach(system, optionsOf(target))).rejects.toMatchObject({ kind: 'not-running' });
        await start(system);
        const wrong = { ...optionsOf(target), machine: OTHERS[protocol] as never };
        expect(await outcomeOf(service.attach(system, wrong))).toBe('TROUPE_OPTION_INVALID');
      });
    }));
});

it.each(['7', 1.5, Number.NaN, null])('a definition validates the setting %j', (value) => {
  const machine = raft.keyValue();
  const wrong = value as never;
  expect(() => raft.defineRaft(import.meta, 'R', machine, { raft: { snapshotEntries: wrong } })).toThrow('an integer');
  expect(() => paxos.definePaxos(import.meta, 'X', machine, { paxos: { windowSlots: wrong } })).toThrow('an integer');
  const definePbft = () => pbft.definePbft(import.meta, 'B', machine, { pbft: { logWindow: wrong } });
  // In PBFT, null selects the default.
  if (value === null) expect(definePbft).not.toThrow();
  else expect(definePbft).toThrow('an integer');
});

describe('the default keys of PBFT', () => {
  /** Returns the public key of the first replica of a new group. */
  async function publicKey(system: System): Promise<string> {
    await using _handle = await pbft.start(system, { machine: Ledger, nodes, storage: 'memory' });
    type Member = { readonly ask: { status(): Promise<{ state: { settings: { keys: pbft.KeySet } } }> } };
    const { state } = await ((await system.whereis('Ledger/a')) as unknown as Member).ask.status();
    return state.settings.keys.replicas[0]?.signing ?? '';
  }

  it('follow the seed in a simulation', async () => {
    async function run(seed: number): Promise<string> {
      let key = '';
      const simulation = defineActorSimulation({
        name: 'keys',
        nodes: 1,
        options: {},
        run: async (system) => void (key = await publicKey(system)),
      });
      expect((await runActors(simulation, new RandomChooser(seed))).violation).toBeUndefined();
      return key;
    }
    const first = await run(1);
    expect([(await run(1)) === first, (await run(2)) === first]).toEqual([true, false]);
  });

  it('do not depend on the predictable randomness of any other host', async () => {
    await using system = testSystem();
    vi.spyOn(system.kernel.host, 'choose').mockReturnValue(0);
    expect(await publicKey(system)).not.toBe(await publicKey(system));
  });
});
