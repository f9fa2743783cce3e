import { once } from 'node:events';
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
  'shows markup as text and keeps the history after SIGKILL (needs Chromium)',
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

    await first.kill('SIGKILL');
    await expectStatus(ann, 'Reconnecting…');
    await say(ann, 'Is the server down?');
    await expectStatus(ann, 'Reconnecting… (1 to send)');

    await using _second = await startServer(directory.path, first.url.port);
    const history = ['Hello 👋', MARKUP, 'Is the server down?'];
    await expectTexts(ann, history);
    await expectTexts(bob, history);
    await ann.reload();
    await expectTexts(ann, history);

    await bob.getByLabel('Room').fill('other');
    await bob.getByRole('button', { name: 'Join' }).click();
    await bob.waitForURL(/room=other/);
    await say(bob, 'A new room');
    await expectTexts(bob, ['A new room']);
  },
);

it('closes a connection that sends an invalid frame, and continues to serve', OPTIONS, async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-chat-'));
  await using server = await startServer(directory.path);
  const tooLong = JSON.stringify({ id: 'a', author: 'ann', text: 'x'.repeat(1_001) });
  for (const [frame, code] of [
    ['not JSON', 1008],
    ['null', 1008],
    [tooLong, 1008],
    ['x'.repeat(10_000), 1009],
  ] as const) {
    const socket = new WebSocket(`ws://${server.url.host}/rooms/lobby`);
    const [history] = await once(socket, 'message');
    expect(JSON.parse(history.data)).toEqual({ messages: [] });
    socket.send(frame);
    expect((await once(socket, 'close'))[0].code).toBe(code);
  }
  expect(await server.kill('SIGTERM')).toBe(0);
});
