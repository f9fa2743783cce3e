/** One release of the application. The first is killed in the middle of a step, and the second finishes its orders. */
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { defineOrder } from './order.ts';

const [directory = '', version] = process.argv.slice(2);
const release = version === '1' ? 1 : 2;

/** Reports each action to the parent process. The courier of release 1 never answers. */
const Order = defineOrder(release, (action, key) => {
  return new Promise((resolve) =>
    process.send?.({ action, key }, () => (release === 2 || action !== 'ship') && resolve()),
  );
});

await using system = await createSystem({ nodes: 'inline', logLevel: 'warn' });
const { workflows } = await start(system, {
  workflows: [Order],
  storage: { directory: join(directory, 'workflows') },
});

if (release === 1) {
  await workflows.begin(Order, ['tea'], { id: 'waiting' });
  await workflows.begin(Order, ['cups', 'pot'], { id: 'shipping' });
  await workflows.send(Order, 'shipping', 'approval', 'ann');
  await workflows.result(Order, 'shipping');
} else {
  await workflows.begin(Order, ['milk'], { id: 'new' });
  for (const id of ['waiting', 'new']) await workflows.send(Order, id, 'approval', 'bob');
  for (const id of ['shipping', 'waiting', 'new']) console.log(`${id}: ${await workflows.result(Order, id)}`);
  process.disconnect?.();
}
