import { fork } from 'node:child_process';
import { once } from 'node:events';
import { allowInspector, inspect } from 'troupe/inspector';
import { hasNatsServer } from 'troupe/nats/testing';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { describe, expect, it, onTestFinished } from 'vitest';
import { newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';
import { describeInBrowser, POLL } from './fixtures/browser.ts';
import { inspected } from './fixtures/client.ts';
import { Box, PaxosStore, PbftStore, RaftStore } from './fixtures/definitions.ts';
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

    it("switches processes with the picker, and runs an action only where the member's process allows it", async () => {
      const join = newCluster(servers);
      const child = fork(new URL('./fixtures/member-process.ts', import.meta.url), [join.cluster, ...servers], {
        execArgv: [],
      });
      onTestFinished(() => void child.kill('SIGKILL'));
      const ready = once(child, 'message');
      const [a, c] = await Promise.all([join('a', { nodes: 'inline' }), join('c', { nodes: 'inline' })]);
      const placed = { processes: ['a', 'b', 'c'], storage: 'memory' } as const;
      const [register] = await Promise.all([Abd.start(a, placed), Abd.start(c, placed), allowInspector(c), ready]);
      await c.spawn(Box, 0, { name: 'only-in-c' });
      const { page } = await open(await inspect(a, { actions: true }), 'actors');
      const pick = async (process: string): Promise<void> => {
        await page.getByRole('navigation', { name: 'Process' }).getByRole('link', { name: process }).click();
        await page.locator(`a[aria-current=true]:text-is("${process}")`).waitFor();
      };
      const actors = () => page.locator('tbody').innerText();
      await pick('c');
      await expect.poll(actors, POLL).toContain('only-in-c');
      await pick('b');
      await expect.poll(actors, POLL).toMatch(/^(?!.*only-in-c).*Abd/s);

      await page.getByRole('link', { name: 'Consensus' }).click();
      const isolable = () => page.locator('.members > li:has(button:text("Isolate")) b').allInnerTexts();
      for (const process of ['a', 'c']) {
        await pick(process);
        // Each member's own process has answered when it shows this hint.
        await expect.poll(() => page.getByText('State is hidden').count(), POLL).toBe(3);
        await expect.poll(isolable, POLL).toEqual(['a', 'b']);
      }

      const member = page.getByRole('listitem', { name: /^b,/ });
      for (const name of ['Isolate', 'Confirm']) await member.getByRole('button', { name }).click();
      await member.getByText('isolated').waitFor();
      await register.ask.write('blue', { member: 'a' });
      await expect(register.ask.read(undefined, { member: 'b', timeout: 300 })).rejects.toThrow();
      await member.getByRole('button', { name: 'Heal' }).click();
      expect(await register.ask.read(undefined, { member: 'b', ...POLL })).toBe('blue');
    });
  });
});
