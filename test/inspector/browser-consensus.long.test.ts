import { allowInspector, inspect } from 'troupe/inspector';
import { hasNatsServer } from 'troupe/nats/testing';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';
import { describeInBrowser, POLL } from './fixtures/browser.ts';
import { inspected } from './fixtures/client.ts';
import { PaxosStore, PbftStore, RaftStore } from './fixtures/definitions.ts';
import { Abd } from './fixtures/services.ts';

const PLACED = { nodes: { a: 'main', b: 'main', c: 'main' }, storage: 'memory' } as const;

describeInBrowser('the view Consensus', (open) => {
  it('lists the elections of PBFT across a change of its members', async () => {
    const { system, url, post } = await inspected({ actions: true });
    const nodes = { ...PLACED.nodes, d: 'main' };
    const keys = pbft.generateKeys({ nodes: Object.keys(nodes) });
    const group = await pbft.start(system, { ...PLACED, machine: PbftStore, nodes, keys });
    const { page } = await open(url, 'consensus');
    const summary = () => page.locator('.aside').innerText();
    await expect.poll(summary, POLL).toMatch(/leads in view/);
    const primary = { protocol: 'pbft', name: 'PbftStore', id: (await summary()).charAt(0) };
    await post('isolate', primary);
    await new pbft.KeyValueStore(group).put('key', 1, POLL);
    await post('heal', primary);
    await expect.poll(summary, POLL).toMatch(/leads in view [1-9]/);
    await group.addMember('e', { node: 'main', ...POLL });
    const latest = () => page.getByRole('list', { name: 'Elections' }).getByRole('listitem').allInnerTexts();
    await expect.poll(async () => (await latest())[0], POLL).toMatch(/leads in view \d+ of epoch 1$/);
    expect(await latest()).toContainEqual(expect.stringMatching(/leads in view [1-9]\d*$/));
    expect(await summary()).toMatch(/of epoch 1$/);
  });

  it("keeps Paxos's long ballot in its column, and offers no leadership to a witness", async () => {
    const { system, url } = await inspected({ actions: true });
    const synod = await paxos.start(system, { ...PLACED, machine: PaxosStore });
    for (const id of ['d', 'e']) await synod.addMember(id, { node: 'main', ...POLL });
    const group = await raft.start(system, { ...PLACED, machine: RaftStore });
    await group.join('w', { node: 'main', as: 'witness' });
    const { page } = await open(url, 'consensus');
    await expect.poll(() => page.getByRole('button', { name: 'Make leader' }).count(), POLL).toBe(2);
    const witness = page.getByRole('listitem', { name: /^w,/ });
    expect(await witness.innerText()).toMatch(/witness/i);
    expect(await witness.getByRole('button', { name: 'Make leader' }).count()).toBe(0);
    const values = page.getByRole('region', { name: 'Paxos PaxosStore' }).locator('dd');
    await expect.poll(() => values.allInnerTexts(), POLL).toContainEqual(expect.stringMatching(/^\d(,\d{3}){3}$/));
    expect(await values.evaluateAll((all) => all.filter((dd) => dd.scrollWidth > dd.clientWidth).length)).toBe(0);
  });

  describe.skipIf(!hasNatsServer())('in a cluster (needs nats-server)', () => {
    const servers = sharedBroker();

    it("offers an action only if the member's process allows it", async () => {
      const join = newCluster(servers);
      const inline = { nodes: 'inline' } as const;
      const [a, b, c] = await Promise.all([join('a', inline), join('b', inline), join('c', inline)]);
      await Promise.all([a, b, c].map((each) => Abd.start(each, { processes: ['a', 'b', 'c'], storage: 'memory' })));
      await Promise.all([allowInspector(b, { actions: true }), allowInspector(c)]);
      const url = await inspect(a, { actions: true });
      const { page } = await open(url, 'consensus');
      const isolable = () => page.locator('.members > li:has(button:text("Isolate")) b').allInnerTexts();
      for (const process of ['a', 'c']) {
        await page.goto(`${url.href}#/consensus?process=${process}`);
        await page.locator(`a[aria-current=true]:text-is("${process}")`).waitFor();
        // Each member's own process has answered when it shows this hint.
        await expect.poll(() => page.getByText('State is hidden').count(), POLL).toBe(3);
        await expect.poll(isolable, POLL).toEqual(['a', 'b']);
      }
    });
  });
});
