/** This file has a process of its own, because joining a cluster changes the codec for the whole thread. */
import { createSystem } from 'troupe';
import * as dht from 'troupe/dht';
import { hasNatsServer } from 'troupe/nats/testing';
import { KeyValueStore, start } from 'troupe/raft';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Store } from '../services/groups/fixtures/machines.ts';
import { Counter, type CounterRef } from './fixtures/actors.ts';
import { first, newCluster, sharedBroker } from './fixtures/systems.ts';

/** Has enough objects of one shape for the codec to generate code. */
const valueWith = (key: string) => Array.from({ length: 100 }, (_, index) => ({ [key]: index }));
const PATIENT = { timeout: 30_000 };

describe.skipIf(!hasNatsServer())('a process in a cluster (needs nats-server)', { timeout: 90_000 }, () => {
  const servers = sharedBroker();

  it('compiles no property name that it received, even if it forwards or replicates the value', async () => {
    const sources: string[] = [];
    const construct = (target: FunctionConstructor, parts: string[]) => {
      sources.push(parts.join());
      return target(...parts);
    };
    vi.stubGlobal('Function', new Proxy(Function, { construct }));
    onTestFinished(() => void vi.unstubAllGlobals());
    const compiled = () => new Set(sources.join().match(/\w+Marker/g));

    await using alone = await createSystem({ handleSigterm: false });
    await (await alone.spawn(Counter)).ask.echo(valueWith('localMarker'));
    expect(compiled()).toEqual(new Set(['localMarker']));

    const join = newCluster(servers);
    const systems = await Promise.all([join('a'), join('b')]);
    const [a, b] = systems;
    await b.spawn(Counter, undefined, { offer: true });
    const counter = await first<CounterRef>(a, Counter);
    expect(await counter.ask.echo(valueWith('echoMarker'))).toEqual(valueWith('echoMarker'));

    const processes = ['a', 'b'];
    const groups = await Promise.all(
      systems.map((one) => start(one, { machine: Store, processes, storage: 'memory' })),
    );
    using store = new KeyValueStore(groups[0]!);
    await store.put('k', valueWith('raftMarker'), PATIENT);
    expect(await store.get('k', PATIENT)).toMatchObject({ value: valueWith('raftMarker') });

    const tables = await Promise.all(systems.map((one) => dht.start(one, { processes, partitions: 8, n: 2 })));
    await using writer = tables[0]!;
    await using reader = tables[1]!;
    await writer.put('k', valueWith('dhtMarker'));
    expect(await reader.get('k')).toEqual(valueWith('dhtMarker'));

    expect(compiled()).toEqual(new Set(['localMarker']));
  });
});
