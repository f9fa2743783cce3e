import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Locator, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type ServerProcess, startProcess } from '../chat/server-process.ts';
import { MARKUP } from './playground.ts';

const executablePath = (process.env['PATH'] ?? '')
  .split(delimiter)
  .map((folder) => join(folder, 'chromium'))
  .find((path) => existsSync(path));
const args = ['--disable-background-networking', '--disable-component-update', '--disable-sync'];
const TIMEOUT = 180_000;
const POLL = { timeout: 60_000 };

describe.skipIf(executablePath === undefined)(
  'the inspector of the playground (needs Chromium)',
  { timeout: TIMEOUT },
  () => {
    let playground: ServerProcess;
    let browser: Browser;
    let page: Page;
    /** Uncaught errors, violations of the content security policy, and requests to other hosts. */
    const problems: string[] = [];

    const open = (view: string) =>
      page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name: view }).click();
    const details = () => page.getByRole('complementary', { name: 'Details' });
    const expectDetails = (text: string) => expect.poll(() => details().textContent(), POLL).toContain(text);

    const memberOf = (group: Locator, id: string) => group.getByRole('listitem', { name: `${id},` });
    const isolate = async (member: Locator) => {
      await member.getByRole('button', { name: 'Isolate' }).click();
      await member.getByRole('button', { name: 'Confirm' }).click();
      await member.getByText('isolated').waitFor();
    };

    beforeAll(async () => {
      await Promise.all([
        startProcess([join(import.meta.dirname, 'main.ts'), '--serve']).then((started) => (playground = started)),
        chromium.launch({ executablePath: executablePath as string, args }).then((launched) => (browser = launched)),
      ]);
      page = await browser.newPage();
      page.setDefaultTimeout(POLL.timeout);
      page.on('pageerror', (error) => problems.push(error.message));
      page.on('console', (message) => /Content.Security|Trusted/.test(message.text()) && problems.push(message.text()));
      page.on('request', (request) => request.url().startsWith(playground.url.origin) || problems.push(request.url()));
      await page.goto(playground.url.href);
    }, TIMEOUT);

    afterEach(() => expect(problems).toEqual([]));

    afterAll(async () => {
      await browser?.close();
      expect(await playground.kill('SIGTERM')).toBe(0);
    }, TIMEOUT);

    it('draws the charts, and reconnects by itself', async () => {
      await expect.poll(() => page.locator('.chart canvas').count(), POLL).toBe(5);
      const connection = () => page.getByRole('status', { name: 'Connection' }).textContent();
      await page.context().setOffline(true);
      await expect.poll(connection, POLL).toBe('reconnecting');
      await page.context().setOffline(false);
      await expect.poll(connection, POLL).not.toBe('reconnecting');
    });

    it('finds an entity with the keyboard, and has a URL for it', async () => {
      await open('Entities');
      await page.getByRole('link', { name: 'ann', exact: true }).waitFor();
      await page.keyboard.press('/');
      await page.keyboard.type('car');
      await expect.poll(() => page.locator('tbody a').allTextContents(), POLL).toEqual(['carla']);
      await page.getByRole('link', { name: 'carla' }).press('Enter');
      await page.reload();
      await expectDetails('"items"');
      await expectDetails('"password": "[redacted]"');
      await expectDetails('expire');
    });

    it('shows markup in a key as text', async () => {
      await open('Entities');
      await page.getByRole('link', { name: MARKUP }).click();
      await expectDetails(MARKUP);
      expect(await page.locator('main img, main a b, main h2 b').count()).toBe(0);
      expect(await page.title()).toBe('Entities · Troupe inspector');
    });

    it("opens a workflow's timeline", async () => {
      await open('Workflows');
      await page.getByRole('link', { name: 'order-1001' }).click();
      const steps = details().getByRole('list', { name: 'Steps' });
      await expect
        .poll(() => steps.locator('b').allTextContents(), POLL)
        .toEqual(['reserve', 'charge', 'sleep', 'ship']);
      expect(await steps.locator('.bar').count()).toBe(4);
    });

    it('does not show the run of another service in place of a missing one', async () => {
      await page.goto(`${playground.url.href}#/workflows?service=returns&id=order-1001`);
      await page.getByText('The service returns is not running').waitFor();
      expect(await details().count()).toBe(0);
    });

    it('renders the other views', async () => {
      const expected = {
        Actors: 'packer-n1',
        Supervision: 'warehouse',
        'Dead letters': 'retired-packer',
        'Hash table': 'partitions',
        Locks: 'stock/tea',
        Sagas: 'refund-1001',
        Queues: 'Emails',
      };
      for (const [view, text] of Object.entries(expected)) {
        await open(view);
        await page.locator('main').getByText(text).first().waitFor();
      }
      await open('Record');
      await page.getByRole('button', { name: 'Record' }).click();
      await page.frameLocator('iframe').getByRole('heading', { name: 'recording' }).waitFor();
    });

    it('pauses and resumes a queue', async () => {
      await open('Queues');
      await page.getByRole('link', { name: 'Emails' }).first().click();
      await details().getByRole('button', { name: 'Pause' }).click();
      await expectDetails('paused');
      await details().getByRole('button', { name: 'Resume' }).click();
      await details().getByRole('button', { name: 'Pause' }).waitFor();
    });

    it('isolates a member of the register, which misses writes until it is healed', async () => {
      await open('Consensus');
      const group = page.getByRole('region', { name: 'Abd special-offer' });
      const timeAt = async (id: string): Promise<number> =>
        JSON.parse(await memberOf(group, id).locator('pre').innerText()).entry.time;
      await isolate(memberOf(group, 'n3'));
      const stale = await timeAt('n3');
      await expect.poll(() => timeAt('n1'), POLL).toBeGreaterThan(stale + 2);
      expect(await timeAt('n3')).toBe(stale);
      await group.getByRole('button', { name: 'Heal' }).click();
      await expect.poll(() => timeAt('n3'), POLL).toBeGreaterThan(stale + 2);
    });

    it("isolates Raft's leader, which is replaced and catches up when it is healed", async () => {
      await open('Consensus');
      const group = page.getByRole('region', { name: 'Raft prices' });
      const leader = async () =>
        (await group.locator('.aside', { hasText: 'leads' }).innerText()).split(' ')[0] as string;
      const committedAt = async (id: string) =>
        Number.parseInt((await memberOf(group, id).locator('dd').last().innerText()).replaceAll(',', ''), 10);
      const former = await leader();
      await isolate(memberOf(group, former));
      await expect.poll(leader, POLL).not.toBe(former);
      await memberOf(group, former).getByText('behind').waitFor();
      let stale = 0;
      await expect.poll(async () => (stale = await committedAt(former)), POLL).toBeGreaterThan(0);
      await group.getByRole('button', { name: 'Heal' }).click();
      await expect.poll(() => committedAt(former), POLL).toBeGreaterThan(stale);
    });

    it('kills the leader, and shows a new one', async () => {
      await open('Consensus');
      const group = page.getByRole('region', { name: 'Raft prices' });
      const leadership = async () => {
        const [, id = '', term] = /(\S+) leads in term (\d+)/.exec(await group.locator('.aside').innerText()) ?? [];
        return { id, term: Number(term) };
      };
      let before = await leadership();
      await expect.poll(async () => (before = await leadership()).id, POLL).not.toBe('');
      await group.getByRole('button', { name: `Kill ${before.id}` }).click();
      await group.getByRole('button', { name: 'Confirm' }).click();
      await page.getByText(`Killed ${before.id}.`).waitFor();
      await expect.poll(async () => (await leadership()).term, POLL).toBeGreaterThan(before.term);
      expect(await group.getByRole('list', { name: 'Elections' }).getByRole('listitem').count()).toBeGreaterThan(1);
    });
  },
);
