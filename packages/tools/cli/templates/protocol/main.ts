/** Run it twice: the number continues, because each member stores its entry in `data`. */
import { createSystem } from 'troupe';
import { Register } from './register.ts';

await using system = await createSystem({ nodes: 3 });
await using register = await Register.start(system, { nodes: ['n1', 'n2', 'n3'], storage: { directory: 'data' } });

const runs = Number(await register.ask.read()) + 1;
await register.ask.write(runs, { member: 'n1' });
console.log(`n3 reads ${await register.ask.read(undefined, { member: 'n3' })}.`);
