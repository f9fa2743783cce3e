import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import { afterEach, describe, expect, it } from 'vitest';
import { unpackSample } from '../compatibility/fixtures/samples.ts';
import { Faulty, faults, Watched, Writer } from './fixtures/faulty.ts';

const nodes = { a: 'main', b: 'main', c: 'main', d: 'main' };
const patiently = { timeout: 120_000 };
const put = (value: number) => ({ kind: 'put', key: 'last', value }) as const;
const GET = { kind: 'get', key: 'last' } as const;

afterEach(() => {
  faults.nonsense = undefined;
});

describe('a PBFT group', () => {
  it('recovers from stores in which a watch has halted release 0565a5db', async () => {
    using sample = unpackSample('0565a5db', 'pbft-halted');
    const keys = await pbft.readKeys(join(sample.path, 'keys'));
    const options = { machine: Watched, nodes, keys, storage: { directory: join(sample.path, 'data') } };
    await using system = await createSystem({ logLevel: 'fatal' });
    {
      await using handle = await pbft.start(system, options);
      expect(await handle.read(GET, patiently)).toMatchObject({ entry: { value: 7 }, revision: 25 });
      for (let value = 0; value < 20; value++) await handle.propose(put(value), patiently);
    }
    await using handle = await pbft.start(system, options);
    expect(await handle.read(GET, patiently)).toMatchObject({ entry: { value: 19 }, revision: 45 });
  });

  it('keeps its state in memory when all replicas crash together', async () => {
    await using system = await createSystem({ logLevel: 'fatal' });
    await using handle = await pbft.start(system, { machine: Faulty, nodes, storage: 'memory' });
    for (let value = 0; value < 6; value++) await handle.propose(put(value), patiently);
    for (const name of Object.keys(nodes)) faults.crashing.add(name);
    expect(await handle.read(GET, patiently)).toMatchObject({ entry: { value: 5 } });
    expect([faults.crashing.size, await handle.propose(put(6), patiently)]).toMatchObject([0, { revision: 7 }]);
  });

  it('frees the sessions of handles that close, and of actors that stop', async () => {
    const keys = pbft.generateKeys({ nodes: Object.keys(nodes) });
    await using system = await createSystem({ logLevel: 'fatal' });
    await using handle = await pbft.start(system, { machine: Faulty, nodes, keys, storage: 'memory' });
    const writer = await system.spawn(Writer, keys);
    await writer.ask.write(1, patiently);
    await system.stop(writer);
    const other = await pbft.attach(system, { machine: Faulty, keys });
    await other.propose(put(2), patiently);
    await other.close();
    await handle.propose(put(3), patiently);
    const sessions = () => [...(faults.states.get('a')?.sessions.get('client')?.sessions.values() ?? [])];
    await expect
      .poll(
        () =>
          sessions()
            .map(({ isClosed }) => isClosed)
            .sort(),
        patiently,
      )
      .toEqual([false, true, true]);
  });

  it('drops whatever nonsense one replica returns', async () => {
    await using system = await createSystem({ logLevel: 'fatal' });
    await using handle = await pbft.start(system, { machine: Faulty, nodes, storage: 'memory' });
    const events: pbft.PbftEvent[] = [];
    handle.watch((event) => events.push(event));
    const status = (await handle.status(patiently)).get('d' as never);
    const values = [
      null,
      7,
      { kind: 'reply', frame: 'text' },
      { kind: 'reply', frame: Uint8Array.of(2) },
      { kind: 'status', status: { ...status, view: -1 } },
      { kind: 'status', status: { ...status, dropped: null } },
      { kind: 'proofs', proofs: [null, {}] },
      { kind: 'view-changed', view: 'next' },
      { kind: 'equivocation-detected', proof: { replica: 'a' } },
    ];
    for (const [at, value] of values.entries()) {
      faults.nonsense = { value };
      expect(await handle.propose(put(at), patiently)).toMatchObject({ revision: at + 1 });
      expect(await handle.read(GET, patiently)).toMatchObject({ entry: { value: at } });
      expect((await handle.status(patiently)).get('d' as never)).toMatchObject({ code: 'TROUPE_PBFT_REPLY_INVALID' });
      expect(await handle.proofs(patiently)).toEqual([]);
    }
    expect(handle.nodes).toContain(handle.leader);
    expect(new Set(events.map(({ indication }) => indication.kind))).toEqual(new Set(['checkpoint-stable']));
  });
});
