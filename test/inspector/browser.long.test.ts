import * as raft from 'troupe/raft';
import { expect, it, onTestFinished } from 'vitest';
import { describeInBrowser, POLL } from './fixtures/browser.ts';
import { inspected } from './fixtures/client.ts';
import { Box, Player, RaftStore } from './fixtures/definitions.ts';

describeInBrowser('the page of the inspector', (open) => {
  it('needs a separate click to confirm, and shows the messages and restarts that a kill has cost', async () => {
    const { system, url } = await inspected({ actions: true }, { nodes: 1, drainTimeout: 0 });
    const box = await system.spawn(Box, 0, { name: 'box', node: 'n1', shutdown: 0 });
    for (let count = 0; count < 35; count++) box.tell.wait();
    const { page, details } = await open(url, 'overview');
    const posts: string[] = [];
    page.on('request', (request) => request.method() === 'POST' && posts.push(request.url()));
    const confirm = page.getByRole('button', { name: 'Confirm', disabled: false });
    await page.getByRole('button', { name: 'Kill' }).dblclick();
    await confirm.waitFor();
    await confirm.blur();
    await page.getByRole('button', { name: 'Kill' }).focus();
    await page.keyboard.down('Enter');
    await confirm.waitFor();
    await page.keyboard.down('Enter');
    await page.keyboard.up('Enter');
    expect(posts).toEqual([]);
    await confirm.click();
    await page.getByText('Killed n1').waitFor();

    await page.goto(`${url.href}#/dead-letters`);
    await page.getByText(/Lost in a mailbox when a node exited: 3\d messages/).waitFor();
    await page.goto(`${url.href}#/actors`);
    await page.getByRole('link', { name: 'box', exact: true }).click();
    await expect.poll(details, POLL).toMatch(/Restarts\s+1/i);
    await system.stop(box);
    await expect.poll(details, POLL).toContain('It may have stopped');
    expect(await details()).not.toContain('running');
  });

  it('does not take an actor or an election of a restarted program for one of the earlier run', async () => {
    const run = async (names: string[], options = {}) => {
      const { system, url } = await inspected({ state: true, token: 'a-token-that-outlives-the-program', ...options });
      for (const name of names) await system.spawn(Box, `state of ${name}`, { name });
      const nodes = { a: 'main', b: 'main', c: 'main' };
      return { system, url, group: await raft.start(system, { machine: RaftStore, nodes, storage: 'memory' }) };
    };
    const first = await run(['ann', 'bob']);
    const { page, details } = await open(first.url, 'actors');
    await page.getByRole('link', { name: 'ann' }).click();
    await expect.poll(details, POLL).toContain('state of ann');
    const { page: consensus } = await open(first.url, 'consensus?search=Raft');
    const elections = consensus.getByRole('list', { name: 'Elections' });
    for (const id of ['a', 'b', 'c', 'a'] as const) {
      await first.group.transferLeadership(id);
      await consensus.locator('.aside', { hasText: `${id} leads` }).waitFor();
    }
    await elections.waitFor();

    await first.system[Symbol.asyncDispose]();
    await run(['bob', 'ann'], { port: Number(first.url.port) });
    await expect.poll(details, POLL).toContain('earlier run');
    await page.reload();
    await expect.poll(details, POLL).toContain('earlier run');
    expect(await details()).not.toContain('state of');
    await page.getByRole('link', { name: 'ann' }).click();
    await expect.poll(details, POLL).toContain('state of ann');
    await elections.waitFor({ state: 'detached' });
  });

  it('records the typed actors on Enter, and draws them in the chosen theme', async () => {
    const { system, url } = await inspected({}, { nodes: 2, trace: true });
    const ping = await system.spawn(Player, undefined, { name: 'ping', node: 'n1' });
    const pong = await system.spawn(Player, undefined, { name: 'pong', node: 'n2' });
    const box = await system.spawn(Box, 0, { name: 'box', node: 'n1' });
    const timer = setInterval(() => [ping.tell.serve(pong), box.tell.touch('')], 200);
    onTestFinished(() => clearInterval(timer));
    const { page } = await open(url, 'record?lanes=actors');
    for (const theme of ['auto', 'light']) await page.getByRole('button', { name: `Theme: ${theme}` }).click();
    await page.getByRole('searchbox').fill('ping ');
    await page.keyboard.press('Enter');
    const names = page.frameLocator('iframe').locator('.names span');
    await expect
      .poll(() => names.allTextContents(), POLL)
      .toEqual(expect.arrayContaining(['ms', 'n1/ping', 'n2/pong']));
    expect(await names.allTextContents()).not.toContain('n1/box');
    expect(await page.frames()[1]?.evaluate('getComputedStyle(document.documentElement).colorScheme')).toBe('dark');
  });
});
