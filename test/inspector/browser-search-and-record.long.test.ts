import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { describeInBrowser, POLL } from './fixtures/browser.ts';
import { inspected } from './fixtures/client.ts';
import { Box } from './fixtures/definitions.ts';

/** Presses Record, runs `during`, and returns the diagram. */
async function record(page: Page, during: () => Promise<unknown>) {
  await Promise.all([page.waitForRequest(/api\/record/), page.getByRole('button', { name: 'Record' }).click()]);
  await during();
  const diagram = page.frameLocator('iframe');
  await diagram.locator('.names').waitFor();
  return diagram;
}

describeInBrowser('searching and recording in the inspector', (open) => {
  it('keeps characters that are typed while the URL changes, and lists the exact name first', async () => {
    const { system, url } = await inspected();
    await system.spawn(Box, 0, { name: 'order-1' });
    for (let index = 0; index < 60; index++) await system.spawn(Box, 0, { name: `order-1${index}` });
    const { page } = await open(url, 'actors');
    const box = page.getByRole('searchbox');
    await box.waitFor();
    // Each character follows the change of the URL immediately, which a person hits by pausing for about 200 ms.
    await page.evaluate(`{
      const rest = [...'rder-1'];
      const input = document.querySelector('input[type=search]');
      input.focus();
      addEventListener('hashchange', () => rest.length > 0 && document.execCommand('insertText', false, rest.shift()));
    }`);
    await page.keyboard.type('o');
    await page.waitForURL(/search=order-1$/);
    expect(await box.inputValue()).toBe('order-1');
    await expect.poll(() => page.locator('tbody a').first().innerText(), POLL).toBe('order-1');
    await page.goto(`${url.href}#/actors?search=other`);
    await expect.poll(() => box.inputValue(), POLL).toBe('other');
  });

  it('draws a shortened recording in time order, with the names of many lanes apart', async () => {
    const { system, url } = await inspected({}, { nodes: 1, trace: { limit: 20_000 } });
    const spawning = Array.from({ length: 10 }, (_, index) =>
      system.spawn(Box, 0, { name: `warehouse-${index}`, node: index % 2 === 0 ? 'n1' : 'main' }),
    );
    const boxes = await Promise.all(spawning);
    const send = () => boxes.map((box) => Array.from({ length: 20 }, () => box.tell.touch('')));
    const timer = setInterval(send, 100);
    onTestFinished(() => clearInterval(timer));
    const { page } = await open(url, 'record?lanes=actors&seconds=2');
    const diagram = await record(page, async () => {});
    clearInterval(timer);
    expect(await diagram.locator('h1').innerText()).toMatch(/^The last/);
    const times = (await diagram.locator('.tick').allTextContents()).map(Number);
    expect(times.length).toBeGreaterThan(1);
    expect(times).toEqual(times.toSorted((a, b) => a - b));
    const names = await diagram
      .locator('.names span:not(.unit)')
      .evaluateAll((all) => all.map((name) => [name.getBoundingClientRect().left, name.getBoundingClientRect().right]));
    expect(names.length).toBeGreaterThanOrEqual(10);
    expect(names.flat()).toEqual(names.flat().toSorted((a, b) => a - b));
  });

  it('leaves no message in flight across the restart of a node', async () => {
    const { system, url, get } = await inspected({}, { nodes: 1, trace: true, drainTimeout: 0 });
    const box = await system.spawn(Box, 0, { name: 'box', node: 'n1', shutdown: 0 });
    await get('overview');
    const { page } = await open(url, 'record?lanes=actors&seconds=10');
    const diagram = await record(page, async () => {
      await page.waitForResponse(/api\/overview/);
      box.tell.wait();
      box.tell.touch('queued');
      const down = Promise.withResolvers<void>();
      system.onEvent(({ type }) => type === 'node-down' && down.resolve());
      await Promise.all([system.kill('n1'), down.promise]);
      box.tell.touch('postponed');
    });
    const arrows = await diagram.locator('.arrow title').allTextContents();
    expect(arrows).toContain('main → n1/box (lost): tell touch');
    expect(arrows.filter((arrow) => /in flight|Inspector/.test(arrow))).toEqual([]);
    expect(await diagram.locator('.moment title').allTextContents()).toContainEqual(
      expect.stringContaining('start of incarnation 2'),
    );
  });
});
