import { existsSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { startServer } from './server-process.ts';

const executablePath = (process.env['PATH'] ?? '')
  .split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find((path) => existsSync(path));
const MARKUP = '<img src="x" onerror="document.title = 1"><b>bold</b> &amp;';
const OPTIONS = { timeout: 180_000 };
const POLL = { timeout: 60_000 };

async function enter(browser: Browser, server: URL, room: string, author: string): Promise<Page> {
  const page = await browser.newPage();
  await page.goto(`${server}?room=${room}`);
  await page.getByLabel('Your name').fill(author);
  await expectStatus(page, 'Connected');
  return page;
}

async function say(page: Page, text: string): Promise<void> {
  await page.getByLabel('Message').fill(text);
  await page.getByLabel('Message').press('Enter');
}

const expectStatus = (page: Page, status: string) => expect.poll(() => page.textContent('#status'), POLL).toBe(status);
const expectTexts = (page: Page, texts: string[]) =>
  expect.poll(() => page.locator('#messages p').allTextContents(), POLL).toEqual(texts);

it.skipIf(executablePath === undefined)(
  'shows each message once, as text, across SIGKILL, and only to those who may read it (needs Chromium)',
  OPTIONS,
  async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-chat-'));
    await using first = await startServer(directory.path);
    await using browser = await chromium.launch({ executablePath: executablePath as string });
    const ann = await enter(browser, first.url, 'lobby', 'ann');
    const bob = await enter(browser, first.url, 'lobby', '<i>bob</i>');

    await say(ann, 'Hello 👋');
    await expectTexts(bob, ['Hello 👋']);
    await say(bob, MARKUP);
    await expectTexts(ann, ['Hello 👋', MARKUP]);
    expect(await ann.locator('#messages strong').allTextContents()).toEqual(['ann', '<i>bob</i>']);
    expect(await ann.locator('#messages :is(img, b, i)').count()).toBe(0);

    const burst = Array.from({ length: 40 }, (_, index) => `message ${index}`);
    await ann.evaluate(`for (text.value of ${JSON.stringify(burst)}) post.requestSubmit()`);
    await bob.getByText('message 0').waitFor();
    await first.kill('SIGKILL');
    await expectStatus(ann, 'Reconnecting…');
    await say(ann, 'Is the server down?');

    await using _second = await startServer(directory.path, first.url.port);
    const history = ['Hello 👋', MARKUP, ...burst, 'Is the server down?'];
    await expectTexts(ann, history);
    await expectTexts(bob, history);
    await ann.reload();
    await expectTexts(ann, history);

    await ann.locator('a[href*=private]').click();
    await ann.waitForURL(/private/);
    await say(ann, 'A secret');
    await expectTexts(ann, ['A secret']);
    await bob.goto(ann.url());
    await expect.poll(() => bob.textContent('#status'), POLL).toContain('may not use');
    await expectTexts(bob, []);

    const followed = await bob.evaluate(`import('/chat.js').then(({ client }) =>
      Promise.all(Array.from({ length: 50 }, async (_, index) => {
        await new Promise((resolve) => setTimeout(resolve, 20 * index));
        const { ask, follow } = client.room('room-' + index);
        const [{ value }] = await Promise.all([follow.messages().next(), ask.post({ author: 'bob', text: '#' + index })]);
        return value.event.text;
      })))`);
    expect(followed).toEqual(Array.from({ length: 50 }, (_, index) => `#${index}`));
  },
);
