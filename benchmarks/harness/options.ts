import { parseArgs } from 'node:util';
import { SUITE_NAMES } from '../workloads/suites.ts';
import type { SuiteName } from '../workloads/workload.ts';

export interface Options {
  readonly suites: readonly SuiteName[];
  readonly subjects: readonly string[];
  readonly workloads: readonly string[];
  readonly quick: boolean;
  readonly smoke: boolean;
  readonly headline: boolean;
  readonly first: boolean;
  readonly json: string | undefined;
  readonly list: boolean;
  readonly help: boolean;
}

export const USAGE = `Usage: npm run bench -- [suite ...] [options]

Compares Troupe with its peers and with prototypes that show the machine's limits.
Each subject runs each workload in a separate process, one at a time.

Suites: ${SUITE_NAMES.join(', ')} (default: all)

Options:
  --quick            few, short samples: at most 90 seconds a suite
  --smoke            one sample of one subject for each workload, only to check that it runs
  --headline         only the workloads and subjects that docs/figures.md publishes
  --first            only the first workload of each suite
  --subject NAME     only this subject (may be repeated, or separated by commas);
                     a name also selects its variants, such as "troupe:async" for "troupe"
  --workload NAME    only this workload (may be repeated, or separated by commas)
  --json FILE        also write the figures to FILE
  --list             list suites, workloads and subjects, and measure nothing
  --help             show this text

Exit code: 0 when everything was measured, 1 when a subject failed or lost a message, 2 on a usage error.
After SIGINT or SIGTERM, it reports the finished workloads, and the exit code is 130 or 143.`;

/** @throws Error if an option or suite is unknown. */
export function parseOptions(argv: readonly string[]): Options {
  const { values, positionals } = parseArgs({
    args: [...argv],
    allowPositionals: true,
    options: {
      quick: { type: 'boolean', default: false },
      smoke: { type: 'boolean', default: false },
      headline: { type: 'boolean', default: false },
      first: { type: 'boolean', default: false },
      json: { type: 'string' },
      subject: { type: 'string', multiple: true, default: [] },
      workload: { type: 'string', multiple: true, default: [] },
      list: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false, short: 'h' },
    },
  });
  const wrong = positionals.find((name) => !isSuite(name));
  if (wrong !== undefined) throw new Error(`Expected a suite of ${SUITE_NAMES.join(', ')}, got "${wrong}"`);
  if (values.json === '') throw new Error('Expected a file name after --json, got nothing');
  const suites = SUITE_NAMES.filter((name) => positionals.length === 0 || positionals.includes(name));
  return {
    suites,
    subjects: separated(values.subject),
    workloads: separated(values.workload),
    quick: values.quick || values.smoke,
    smoke: values.smoke,
    headline: values.headline,
    first: values.first,
    json: values.json,
    list: values.list,
    help: values.help,
  };
}

function separated(values: readonly string[]): readonly string[] {
  return values.flatMap((value) => value.split(',')).filter((value) => value !== '');
}

function isSuite(name: string): name is SuiteName {
  return (SUITE_NAMES as readonly string[]).includes(name);
}
