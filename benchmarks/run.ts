/** `npm run bench`: compares Troupe with its peers. See `--help` for options and README.md for the figures' meaning. */
import { bench } from './harness/bench.ts';

process.exitCode = await bench(process.argv.slice(2));
