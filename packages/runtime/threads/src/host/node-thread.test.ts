import { expect, it } from 'vitest';
import { loadModule } from './node-thread.ts';

it('loading a module times out with a clear error if its top-level await never settles', async () => {
  const url = new URL('./hanging.fixture.ts', import.meta.url).href;
  for (let time = 1; time <= 2; time++)
    await expect(loadModule(url, 100)).rejects.toMatchObject({
      code: 'TROUPE_MODULE_LOAD',
      message: expect.stringMatching(/hanging\.fixture\.ts .*within 100 ms.*await/),
      data: { url },
    });
});
