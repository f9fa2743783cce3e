/** The process of one cold sample. See `cold.ts`. */
import type { Prepare } from '../subjects/subject.ts';

process.once('disconnect', () => process.exit(1));
const [module, count] = process.argv.slice(2) as [string, string];
const { prepareCold } = (await import(module)) as { prepareCold: Prepare };
const bench = await prepareCold();
const outcome = await bench.run(Number(count));
await bench.close?.();
process.send?.(outcome, () => process.exit(0));
