import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { Cart } from './fixtures/onlooker.ts';

/** Retries a failing call until the event loop runs. Returns the error codes, or undefined if the loop starved it. */
async function retry(call: () => Promise<unknown>): Promise<string[] | undefined> {
  let hasRun = false;
  setImmediate(() => {
    hasRun = true;
  });
  const codes = new Set<string>();
  for (let attempt = 0; attempt < 1_000 && !hasRun; attempt++) await call().catch((error) => codes.add(error.code));
  return hasRun ? [...codes] : undefined;
}

it('a loop that retries an immediately rejected ask lets the event loop run', async () => {
  await using system = await createSystem();
  const [stopped, cart] = [await system.spawn(Cart), await system.spawn(Cart)];
  await system.stop(stopped);
  expect(await retry(() => stopped.ask.add())).toEqual(['TROUPE_DEAD_REF']);
  const router = system.router(Cart, 'round-robin');
  expect(await retry(() => router.ask.add())).toEqual(['TROUPE_NO_ROUTEE']);
  router.close();
  await system.drain();
  expect(await retry(() => cart.ask.add())).toHaveLength(1);
});
