/** A program that must not stay up in the scenario named by its argument. Run by `must-exit.test.ts`. */

import { createSystem, defineActor } from 'troupe';

const Flaky = defineActor(import.meta, 'Flaky', {
  init: () => ({}),
  hooks: { stopped: () => console.log('saved') },
  on: {
    fail(): void {
      throw new Error('bad request');
    },
    async spin(_state, _: void, ctx): Promise<void> {
      await ctx.sleep(5);
      ctx.self.tell['spin']?.();
    },
  },
});

const scenario = process.argv[2];
const system = await createSystem({
  logLevel: 'fatal',
  supervision: { intensity: 0 },
  ...(scenario === 'blocked' ? { drainTimeout: 10 } : {}),
});
const flaky = await system.spawn(Flaky);
const server = setInterval(() => {}, 1_000);

if (scenario === 'busy' || scenario === 'blocked') {
  flaky.tell.spin();
  process.kill(process.pid, 'SIGTERM');
  await system.whenEnded;
  while (scenario === 'blocked') await undefined;
} else {
  await flaky.ask.fail().catch(() => {});
  if (scenario === 'watching') console.log((await system.whenEnded).kind);
  if (scenario === 'disposing') await system[Symbol.asyncDispose]();
  if (scenario !== 'serving') clearInterval(server);
}
