/** `npm run new-package NAME [-- --group G] [--layer L] [--description TEXT]`: creates a minimal package. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { runTool } from '../run-tool.ts';
import { type Architecture, LAYERS_PATH, type Layer, layerOf, readArchitecture } from '../verify/layers.ts';
import { nameOfPackage, SHARED } from '../verify/manifests.ts';
import { ROOT, readPackageFolders, readPackages } from '../workspace.ts';

export interface NewPackage {
  readonly id: string;
  /** The folder in `packages/`. Default: `more-protocols`. */
  readonly group?: string | undefined;
  /** The layer, if the architecture does not list the package yet. Default: `protocols`. */
  readonly layer?: string | undefined;
  readonly description?: string | undefined;
}

/** Writes the package, and returns the paths that it wrote or changed. */
export function newPackage(
  { id, group = 'more-protocols', layer: wanted = 'protocols', description }: NewPackage,
  root: string = ROOT,
): string[] {
  if (!/^[a-z][a-z0-9]*(-[a-z0-9]+)*$/.test(id)) throw new Error(`Expected a name such as hash-ring, got "${id}".`);
  const existing = readPackageFolders(root).get(id);
  if (existing !== undefined) throw new Error(`${existing} already exists. Choose another name.`);
  const groups = readArchitecture(root).groups.filter(
    (name) => !existsSync(join(root, 'packages', name, 'package.json')),
  );
  if (!groups.includes(group)) throw new Error(`Expected --group to be one of ${groups.join(', ')}, got ${group}.`);
  const folder = `packages/${group}/${id}`;
  const written: string[] = [];
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
    written.push(path);
  };
  const architecture = readArchitecture(root);
  const known = layerOf(architecture, id);
  const layer = known ?? chooseLayer(architecture, id, wanted);
  // Write one line. The formatter restores the layout, so the diff shows only the new name.
  if (known === undefined) write(LAYERS_PATH, JSON.stringify(withPackage(architecture, layer, id)));
  const version = readPackages(root)[0]?.manifest.version ?? '0.1.0';
  const page = pageOf(id, layer, description ?? `What ${id} is for, in one sentence.`, version);
  for (const [path, text] of Object.entries(page)) write(`${folder}/${path}`, text);
  const tsconfig = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8')) as { references: { path: string }[] };
  tsconfig.references.push({ path: folder });
  write('tsconfig.json', toJson(tsconfig));
  return written;
}

function chooseLayer({ layers }: Architecture, id: string, wanted: string): Layer {
  const layer = layers.find((candidate) => candidate.layer === wanted);
  if (layer !== undefined) return layer;
  const names = layers.map((candidate) => candidate.layer).join(', ');
  throw new Error(`Expected --layer to be one of ${names} for the new package ${id}, got ${wanted}.`);
}

function withPackage(architecture: Architecture, layer: Layer, id: string): Architecture {
  const layers = architecture.layers.map((each) =>
    each === layer ? { ...each, packages: [...each.packages, id] } : each,
  );
  return { ...architecture, layers };
}

/** Returns the files of the new package by path. */
function pageOf(id: string, layer: Layer, description: string, version: string): Record<string, string> {
  const name = nameOfPackage(id);
  const manifest = {
    name,
    version,
    description,
    license: SHARED.license,
    type: SHARED.type,
    sideEffects: false,
    exports: { '.': './src/index.ts', './internal/*': null },
    files: SHARED.files,
    scripts: SHARED.scripts,
    dependencies: {},
  };
  const tsconfig = {
    extends: '../../../tsconfig.json',
    compilerOptions: {
      rootDir: 'src',
      outDir: 'dist',
      tsBuildInfoFile: 'dist/.tsbuildinfo',
      ...(layer.pure ? { types: [] } : {}),
    },
    include: ['src'],
    exclude: ['src/**/*.test.ts', 'src/**/*.bench.ts'],
    references: [],
  };
  return {
    'package.json': toJson(manifest),
    'tsconfig.json': toJson(tsconfig),
    'src/index.ts': `export { IDENTITY } from './identity.ts';\n`,
    'src/identity.ts': `/** The name of this package, for logs and errors. */\nexport const IDENTITY = '${name}';\n`,
    'src/identity.test.ts': [
      "import { expect, it } from 'vitest';",
      "import manifest from '../package.json' with { type: 'json' };",
      "import { IDENTITY } from './index.ts';",
      '',
      "it('matches the name in package.json', () => {",
      '  expect(IDENTITY).toBe(manifest.name);',
      '});',
      '',
    ].join('\n'),
    'README.md': [
      `# ${name}`,
      '',
      description,
      '',
      `This package is in the [${layer.layer} layer](../../README.md#layers).${layer.pure ? ' It is pure, and imports no `node:*` module.' : ''}`,
      '',
      '```ts',
      `import { IDENTITY } from '${name}';`,
      '',
      'console.log(IDENTITY);',
      '```',
      '',
    ].join('\n'),
  };
}

function toJson(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}

if (import.meta.main) {
  const options = { group: { type: 'string' }, layer: { type: 'string' }, description: { type: 'string' } } as const;
  try {
    const { positionals, values } = parseArgs({ allowPositionals: true, options });
    const written = newPackage({ id: positionals[0] ?? '', ...values });
    await runTool(['biome', 'check', '--write', ...written]);
    console.log(`Wrote ${written.join(', ')}.\nNow \`npm install\` links it, and \`npm run verify\` passes.`);
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exitCode = 2;
  }
}
