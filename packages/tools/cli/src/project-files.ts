/** The files of a new project: the sources in `templates/NAME`, and the configuration that all templates share. */

import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** The contents of each file, by name. */
export type ProjectFiles = Map<string, string | Buffer>;

export const TEMPLATES = {
  actors: { summary: 'Actors that count words on every CPU core.', seeds: 200, guide: 'tutorial' },
  durable: { summary: 'A cart that is saved on disk, with a queue of jobs.', seeds: 20, guide: 'guides/durable' },
  protocol: { summary: 'A replicated register from quorum calls.', seeds: 500, guide: 'guides/writing-a-protocol' },
} as const;

type Template = keyof typeof TEMPLATES;

export const TEMPLATE_NAMES = Object.keys(TEMPLATES) as readonly Template[];

const COMPILER_OPTIONS = {
  target: 'esnext',
  module: 'nodenext',
  types: ['node'],
  strict: true,
  skipLibCheck: true,
  // Node.js runs the sources by stripping their types.
  allowImportingTsExtensions: true,
  erasableSyntaxOnly: true,
  verbatimModuleSyntax: true,
  noEmit: true,
};

/** @param troupe The value of the dependency `troupe`. */
export function projectFiles(template: Template, directory: string, troupe: string): ProjectFiles {
  const { summary, seeds, guide } = TEMPLATES[template];
  const name =
    basename(directory)
      .toLowerCase()
      .match(/[a-z\d]+/g)
      ?.join('-') ?? 'app';
  const manifest = {
    name,
    private: true,
    type: 'module',
    engines: { node: '>=26' },
    scripts: {
      start: 'node main.ts',
      // Without file names, an old Node.js would find no test and report success.
      test: 'node --test test.ts "**/*.test.ts"',
      sim: `troupe sim ./simulation.ts --seeds ${seeds} --strict`,
      bench: 'troupe bench ./bench.ts',
      check: 'tsc',
    },
    dependencies: { troupe },
    devDependencies: {
      '@types/node': '^26.0.0',
      typescript: '^7.1.2',
    },
    // The two addons have prebuilt binaries.
    allowScripts: { lmdb: false, 'msgpackr-extract': false },
  };
  const readme = `# ${name}

${summary} It needs Node.js 26 or later.

| Command | Effect |
| --- | --- |
| \`npm install\` | installs Troupe and TypeScript |
| \`npm start\` | runs main.ts |
| \`npm test\` | runs test.ts, and files that end in .test.ts |
| \`npm run sim\` | runs simulation.ts under random faults |
| \`npm run bench\` | measures bench.ts |
| \`npm run check\` | checks the types |

Continue with [the manual](node_modules/troupe/manual/docs/${guide}.md).
`;
  const sources = join(import.meta.dirname, '..', 'templates', template);
  return new Map([
    ['package.json', `${JSON.stringify(manifest, null, 2)}\n`],
    ['tsconfig.json', `${JSON.stringify({ compilerOptions: COMPILER_OPTIONS }, null, 2)}\n`],
    ['README.md', readme],
    ['.gitignore', 'node_modules\ndata\n'],
    // From version 12 on, npm rejects Git dependencies by default.
    ...(/^git|\.git(#|$)/.test(troupe) ? [['.npmrc', 'allow-git=root\n'] as const] : []),
    ...readdirSync(sources).map((file) => [file, readFileSync(join(sources, file), 'utf8')] as const),
  ]);
}
