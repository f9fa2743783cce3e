import { expect, test } from 'vitest';
import { SANDBOX_DEFAULTS } from './run/sandbox-options.ts';
import { simulate } from './run/simulate.ts';

test('the simulator rejects Bun before it starts a thread', async () => {
  process.versions['bun'] = '1.5.0';
  try {
    await expect(
      simulate({ ...SANDBOX_DEFAULTS, loader: '', argument: null, strategy: 'mixed', from: 0, seeds: 1 }),
    ).rejects.toMatchObject({ code: 'TROUPE_SIM_RUNTIME', message: expect.stringContaining('Bun') });
  } finally {
    delete process.versions['bun'];
  }
});
