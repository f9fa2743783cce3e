/**
 * Installs all tarballs into a temporary project outside the workspace. It checks that every entry point exports the
 * same names as its source, that the declarations compile in strict mode, and that the plain JavaScript example and
 * `simTest` run.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runTool } from '../run-tool.ts';
import { type Manifest, type Package, ROOT, readJson } from '../workspace.ts';
import { trySimTest } from './sim-test.ts';

const EXAMPLE = join(ROOT, 'examples', 'plain-javascript');
/** The adapters import these optional peers. The toolchain tests check that no other entry point does. */
const PEER_SCOPES = ['@orpc', '@langchain'];

export async function smoke(packages: readonly Package[], tarballs: readonly string[]): Promise<string[]> {
  const project = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-smoke-')));
  try {
    cpSync(EXAMPLE, project, { recursive: true, filter: (path) => !path.includes('node_modules') });
    // The tarballs replace the example's dependencies.
    const { dependencies: _dependencies, ...manifest } = readJson<Manifest>(join(project, 'package.json'));
    writeFileSync(join(project, 'package.json'), JSON.stringify(manifest));
    const install = [
      'install',
      '--no-audit',
      '--no-fund',
      '--prefer-offline',
      '--loglevel=error',
      ...tarballs,
    ] as const;
    if (!(await runTool(['npm', ...install], project))) return ['smoke: npm could not install the tarballs together'];
    for (const scope of PEER_SCOPES) {
      const link = join(project, 'node_modules', scope);
      rmSync(link, { recursive: true, force: true });
      symlinkSync(join(ROOT, 'node_modules', scope), link, 'junction');
    }
    return [
      ...(await compareExports(packages, project)),
      ...(await compileDeclarations(packages, project)),
      ...((await runTool(['node', 'main.js'], project)) ? [] : ['smoke: examples/plain-javascript failed']),
      ...trySimTest(project),
    ];
  } finally {
    rmSync(project, { recursive: true, force: true });
  }
}

interface Entry {
  readonly specifier: string;
  readonly source: string;
}

function entriesOf(packages: readonly Package[]): Entry[] {
  return packages.flatMap(({ folder, manifest }) =>
    Object.entries(manifest.exports ?? {}).flatMap(([name, source]) =>
      source === null ? [] : [{ specifier: manifest.name + name.slice(1), source: join(ROOT, folder, source) }],
    ),
  );
}

async function compareExports(packages: readonly Package[], project: string): Promise<string[]> {
  const entries = entriesOf(packages);
  const expected: Record<string, string[]> = {};
  for (const { specifier, source } of entries) {
    expected[specifier] = Object.keys(await import(pathToFileURL(source).href)).sort();
  }
  const program = `
    import assert from 'node:assert/strict';
    const expected = ${JSON.stringify(expected)};
    for (const [specifier, names] of Object.entries(expected)) {
      assert.ok(import.meta.resolve(specifier).includes('/node_modules/'), specifier + ' is not installed');
      assert.deepEqual(Object.keys(await import(specifier)).sort(), names, specifier);
      console.log('imported ' + specifier + ': ' + names.length + ' names');
    }
  `;
  writeFileSync(join(project, 'entries.mjs'), program);
  const same = await runTool(['node', 'entries.mjs'], project);
  return same ? [] : ['smoke: a package exports other names when installed than its source does'];
}

async function compileDeclarations(packages: readonly Package[], project: string): Promise<string[]> {
  const lines = entriesOf(packages).map(({ specifier }, index) => `export * as entry${index} from '${specifier}';`);
  writeFileSync(join(project, 'entries.ts'), `${lines.join('\n')}\n`);
  const types = { types: ['node'], typeRoots: [join(ROOT, 'node_modules', '@types')] };
  const lib = ['es2024', 'esnext.disposable', 'esnext.collection', 'esnext.iterator'];
  const compilerOptions = { strict: true, noEmit: true, module: 'nodenext', target: 'es2024', lib, ...types };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['entries.ts'] }));
  const tsc = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc');
  const command = [tsc, '-p', 'tsconfig.json'];
  const { status, stdout, stderr } = spawnSync(process.execPath, command, { cwd: project, encoding: 'utf8' });
  if (status === 0) return [];
  const errors = stdout.split('\n').filter((line) => line.includes('error'));
  // The linked peers are outside the project, and errors in their own declarations are not Troupe's.
  const own = errors.filter((line) => !line.startsWith('..') && !line.startsWith(' '));
  return (errors.length > 0 ? own : [`tsc ended with ${status}: ${stderr}`]).map((line) => `smoke: types: ${line}`);
}
