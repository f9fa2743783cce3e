import { setTimeout as sleep } from 'node:timers/promises';
import { startEntities } from 'troupe/entity';
import * as raft from 'troupe/raft';
import * as saga from 'troupe/saga';
import { describe, expect, it } from 'vitest';
import { inspected } from './fixtures/client.ts';
import { Box, Note, Player, RaftStore, Trip } from './fixtures/definitions.ts';

/** Returns each arrow of a diagram with the time of its send, as the page draws them. */
async function arrowsOf(url: URL, id: string) {
  const html = await (await fetch(new URL(`diagram${url.search}&id=${id}`, url))).text();
  const arrows = [...html.matchAll(/data-arrow="\d+"><title>([^<]*)/g)].map(([, title]) => title);
  const sends = [...html.matchAll(/<title>ms ([\d.]+), main: sends/g)].map(([, at]) => Number(at));
  return { html, arrows, sends };
}

describe('a recording', () => {
  it('has the messages, send times and arrow ends of known traffic among unrelated messages', async () => {
    const { system, get, url } = await inspected({}, { nodes: 2, trace: { limit: 512 } });
    const ping = await system.spawn(Player, undefined, { name: 'ping', node: 'n1' });
    const pong = await system.spawn(Player, undefined, { name: 'pong', node: 'n2' });
    const noise = await system.spawn(Box, 0, { node: 'n1' });
    const recording = get('record', { search: 'player', lanes: 'actors', seconds: '5' });
    await get('overview');
    const times: { before: number; after: number }[] = [];
    // A timer of the same thread fires after the recording's next reading, so every round fits in the trace.
    for (let round = 0; round < 8; round++) {
      await sleep(250);
      for (let count = 0; count < 50; count++) noise.tell.touch('');
      const before = performance.now();
      await ping.ask.serve(pong);
      times.push({ before, after: performance.now() });
    }
    const { id, title, incomplete } = await recording;
    expect(system.trace().lives.find(({ node }) => node === 'n1')?.dropped).toBeGreaterThan(0);
    expect([title, incomplete]).toEqual(['The whole recording', []]);
    const { html, arrows, sends } = await arrowsOf(url, id);
    const round = [
      'main → n1/ping: ask serve',
      'n1/ping → n2/pong: ask hit',
      'n2/pong → n1/ping: answer',
      'n1/ping → main: answer',
    ];
    expect(arrows).toEqual(times.flatMap(() => round));
    expect(html).toContain('3 lanes');
    expect(sends).toHaveLength(times.length);
    for (const [index, { before, after }] of times.entries()) {
      const [first] = times as [(typeof times)[0]];
      const elapsed = (sends[index] as number) - (sends[0] as number);
      expect(elapsed).toBeGreaterThan(before - first.after - 50);
      expect(elapsed).toBeLessThan(after - first.before + 50);
    }
  });

  it('names a node whose events were overwritten before they were read', async () => {
    const { system, get, url } = await inspected({}, { trace: { limit: 16 } });
    const box = await system.spawn(Box, 0);
    const timer = setInterval(() => Array.from({ length: 100 }, () => box.tell.touch('')), 100);
    const { id, title, incomplete } = await get('record').finally(() => clearInterval(timer));
    expect([title, incomplete]).toEqual(['An incomplete recording', ['main']]);
    expect((await arrowsOf(url, id)).html).toContain('<h1>An incomplete recording');
  });

  it("has none of the inspector's own polls", async () => {
    const { system, get, url } = await inspected({}, { trace: true });
    await raft.start(system, { machine: RaftStore, nodes: { a: 'main' }, storage: 'memory' });
    await saga.start(system, { saga: Trip, node: 'main', storage: 'memory', env: { password: '' } });
    await startEntities(system, { entities: [Note], storage: 'memory' });
    const box = await system.spawn(Box, 0, { name: 'box' });
    await get('overview');
    let isRecording = true;
    const polling = [['overview'], ['groups'], ['runs', { kind: 'saga', name: 'Trip' }]].map(async ([name, params]) => {
      while (isRecording)
        await get(name as string, params as never)
          .then(() => box.tell.touch(''))
          .then(() => sleep(50));
    });
    const { id } = await get('record', { lanes: 'actors', seconds: '2' }).finally(() => (isRecording = false));
    await Promise.all(polling);
    const { arrows } = await arrowsOf(url, id);
    expect(arrows).toContain('main → main/box: tell touch');
    expect(arrows.filter((arrow) => /Trip|EntityHost|status|list-problems/.test(`${arrow}`))).toEqual([]);
  });

  it('says that it shows only the end of heavy traffic', async () => {
    const { system, get } = await inspected({}, { trace: { limit: 100_000 } });
    const box = await system.spawn(Box, 0);
    const timer = setInterval(() => Array.from({ length: 600 }, () => box.tell.touch('')), 200);
    expect((await get('record').finally(() => clearInterval(timer))).title).toMatch(/^The last \d+% of the recording$/);
  });
});
