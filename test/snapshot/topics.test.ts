/** A snapshot and a drain account for published payloads while a slow subscriber holds their publisher back. */

import { createSystem, type RefOf, type System } from 'troupe';
import { decodeSnapshot, encodeSnapshot } from 'troupe/snapshot';
import { expect, it, vi } from 'vitest';
import { Member, NEWS } from '../actors/fixtures/member.ts';
import { SILENT } from '../actors/hosts.ts';

const OPTIONS = { nodes: 2, logger: SILENT, handleSigterm: false } as const;
const BURSTS = 10;
const COUNT = 3_000;
const WAIT = { timeout: 60_000, interval: 10 };

async function flood(system: System, stall: number): Promise<void> {
  const from = await system.spawn(Member, 'a', { node: 'n1' });
  const to = await system.spawn(Member, 'b', { node: 'n2', name: 'reader', mailbox: { capacity: 8 } });
  await to.ask.subscribe();
  to.tell.slowly(stall);
  for (let burst = 0; burst < BURSTS; burst++) from.tell.publishMany(COUNT);
}

it('a restored system delivers every payload once, and in order', async () => {
  await using original = await createSystem(OPTIONS);
  await flood(original, 0);
  const restore = decodeSnapshot(encodeSnapshot(await original.snapshot({ whenIdle: true })));
  await using system = await createSystem({ ...OPTIONS, restore });
  const reader = (await system.whereis('reader')) as RefOf<typeof Member>;
  const handled = () => reader.room().then(() => reader.ask.handled());
  await vi.waitFor(async () => expect((await handled()).length).toBe(BURSTS * COUNT), WAIT);
  expect((await handled()).findIndex((title, at) => title !== `${at % COUNT}`)).toBe(-1);
});

it('a drain waits until every payload is handled', async () => {
  const system = await createSystem({ ...OPTIONS, drainTimeout: WAIT.timeout });
  let heard = 0;
  system.subscribe(NEWS, () => heard++);
  await flood(system, 200);
  expect(await system.drain()).toMatchObject({ isComplete: true });
  expect(heard).toBe(BURSTS * COUNT);
  expect(system.counters().get('n2')).toMatchObject({ deadLetters: 0 });
  expect(system.counters().get('n2')?.ended).toBeGreaterThan(BURSTS * COUNT);
});
