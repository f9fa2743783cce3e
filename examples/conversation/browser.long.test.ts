import { existsSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { chromium } from 'playwright-core';
import { expect, it } from 'vitest';
import { startServer } from '../chat/server-process.ts';
import { answerTo } from './model.ts';

const executablePath = (process.env['PATH'] ?? '')
  .split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find((path) => existsSync(path));
const POLL = { timeout: 60_000 };
const TABS = 8;

it.skipIf(executablePath === undefined)(
  'shows the whole answer after a reload in the middle of it, and in many tabs without sockets (needs Chromium)',
  { timeout: 180_000 },
  async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-conversation-'));
    await using server = await startServer(directory.path, '0', join(import.meta.dirname, 'main.ts'));
    await using browser = await chromium.launch({ executablePath: executablePath as string });
    const context = await browser.newContext();
    const page = await context.newPage();
    let frames = 0;
    page.on('websocket', (socket) => socket.on('framereceived', () => frames++));
    const say = (text: string) =>
      page
        .getByLabel('Message')
        .fill(text)
        .then(() => page.getByText('Send').click());
    const answerOf = async (tab: typeof page): Promise<string> => (await tab.textContent('#answer')) ?? '';
    const whole = answerTo('count to 99999').join('');
    async function expectWhole(tab: typeof page, beyond: number): Promise<void> {
      await expect.poll(async () => (await answerOf(tab)).length, POLL).toBeGreaterThan(beyond);
      const shown = await answerOf(tab);
      expect(shown).toBe(whole.slice(0, shown.length));
    }

    await page.goto(server.url.href);
    await say('count to 99999');
    await expectWhole(page, 100);
    const { length } = await answerOf(page);
    await page.reload();
    await expectWhole(page, length + 200);
    await expect.poll(() => frames, POLL).toBeGreaterThan(0);

    await context.addInitScript('delete window.WebSocket');
    const tabs = await Promise.all(Array.from({ length: TABS }, () => context.newPage()));
    for (const tab of tabs) await tab.goto(server.url.href);
    for (const tab of tabs) await expectWhole(tab, length + 400);
    await tabs.at(-1)?.getByText('Cancel').click();
    await expect.poll(() => answerOf(page), POLL).toBe('');
    await say('hello');
    const messages = ['count to 99999', '(cancelled)', 'hello', 'You said: hello'];
    for (const tab of [page, ...tabs])
      await expect.poll(() => tab.locator('li').allTextContents(), POLL).toEqual(messages);
    expect(await server.kill('SIGTERM')).toBe(0);
  },
);
