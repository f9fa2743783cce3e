import { AFTER } from '@troupe/entity/internal';
import { defineEntity, start } from 'troupe/entity';
import { expect, it } from 'vitest';
import { simulateActors } from '../simulate.ts';

const Title = defineEntity(import.meta, 'Title', {
  init: () => ({ text: '' }),
  on: { append: (state, text: string) => (state.text += text) },
});

it('runs a call only after the call that it names as its predecessor', async () => {
  await simulateActors({ nodes: 1 }, async (system) => {
    await start(system, { entities: [Title], storage: 'memory' });
    const { ask } = system.entity(Title, 'report');
    const second = { requestId: 'second', [AFTER]: ['append', 'first'] };
    await expect(ask.append('b', second)).rejects.toMatchObject({ code: 'TROUPE_ENTITY_OUT_OF_ORDER' });
    expect(await ask.append('a', { requestId: 'first' })).toBe('a');
    expect(await ask.append('b', second)).toBe('ab');
  });
});
