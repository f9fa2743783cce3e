import { expect, it } from 'vitest';
import { createSystem } from './index.ts';

it('a system with many nodes that logs does not trigger a listener leak warning', async () => {
  const { stderr } = process;
  const max = stderr.getMaxListeners();
  const warnings: string[] = [];
  const warned = ({ name }: Error): void => void warnings.push(name);
  process.on('warning', warned);
  stderr.setMaxListeners(stderr.listenerCount('error') + 1);
  try {
    await using system = await createSystem({ nodes: 2 });
    await system.kill('n1');
    await system.whenUp('n1');
  } finally {
    stderr.setMaxListeners(max);
    process.off('warning', warned);
  }
  expect(warnings).toEqual([]);
});
