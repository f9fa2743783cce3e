/** Packing joins the modules of the services. Their definitions must keep the URLs that earlier snapshots hold. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { PREVIOUS_RELEASE } from '../compatibility/fixtures/releases.ts';
import { unpackSample } from '../compatibility/fixtures/samples.ts';
import { Project, ROOT } from './project.fixture.ts';

const PROGRAM = `
  import assert from 'node:assert/strict';
  import { readdirSync, readFileSync } from 'node:fs';
  import { createSystem } from 'troupe';
  import * as dht from 'troupe/dht';
  import * as pbft from 'troupe/pbft';
  import * as raft from 'troupe/raft';
  import { decodeSnapshot, relocateSnapshot } from 'troupe/snapshot';
  import { Store } from './definitions.ts';
  import { PbftStore } from './service-definitions.ts';

  const [sample] = process.argv.slice(2);
  const here = (url) =>
    url
      .replace('file:///app/node_modules/', new URL('../node_modules/', import.meta.url).href)
      .replace('file:///app/', new URL('./', import.meta.url).href);
  const read = (file) => relocateSnapshot(decodeSnapshot(readFileSync(sample + '/' + file)), here);
  const restore = (service) => createSystem({ logLevel: 'fatal', restore: read(service + '.tarball') });

  for (const file of readdirSync(sample).filter((name) => name.endsWith('.tarball')))
    for (const { key } of read(file).definitions) {
      const exported = Object.values(await import(key.split('#')[0]));
      const actors = exported.flatMap((each) => [each, ...Object.values(Object(each))]);
      assert.ok(actors.some((each) => each?.key === key), key);
    }

  await using ofRaft = await restore('raft');
  await using group = await raft.attach(ofRaft, { machine: Store });
  console.log((await group.read({ kind: 'get', key: 'a' })).entry.value);

  await using ofPbft = await restore('pbft');
  await using replicas = await pbft.attach(ofPbft, { machine: PbftStore, keys: await pbft.readKeys(sample + '/keys') });
  console.log((await replicas.propose({ kind: 'put', key: 'b', value: 2 })).revision);

  await using ofDht = await restore('dht');
  await using store = await dht.attach(ofDht);
  console.log(await store.get('a'));`;

const fixture = (name: string) => [name, readFileSync(join(ROOT, 'test/compatibility/fixtures', name), 'utf8')];

test('the installed package restores the system snapshots of the previous release', async () => {
  using sample = unpackSample(PREVIOUS_RELEASE, 'system-snapshots');
  const definitions = Object.fromEntries(
    ['definitions.ts', 'service-definitions.ts', 'routed-counters.ts'].map(fixture),
  );
  const project = new Project(join(inject('installed'), 'snapshots'), { ...definitions, 'main.js': PROGRAM });
  expect(await project.run('node', 'main.js', sample.path)).toBe('1\n1\n1\n');
});
