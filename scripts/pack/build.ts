/** The steps that `npm run pack`, an installation from Git and the toolchain tests share. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { runTool, TOOL_ENV } from '../run-tool.ts';
import { type Package, ROOT, readPackages } from '../workspace.ts';
import { stage } from './stage.ts';
import { stageStandalone } from './standalone.ts';

/** A package that is laid out for `npm pack`. */
export interface Staged {
  readonly folder: string;
  readonly files: readonly string[];
}

/** Compiles the workspace, and stages every package and the self-contained `troupe` package below `output`. */
export async function build(
  output: string = join(ROOT, 'dist'),
): Promise<{ readonly separate: ReadonlyMap<Package, Staged>; readonly standalone: Staged }> {
  // On Windows, the commands `tsc` and `npm` can only be started through a shell.
  if (!(await runTool([process.execPath, 'node_modules/typescript/bin/tsc', '-b'])))
    throw new Error('Cannot pack: tsc -b failed.');
  const packages = readPackages();
  const staging = join(output, 'packages');
  const separate = new Map<Package, Staged>();
  for (const pack of packages) {
    const folder = join(staging, pack.id);
    separate.set(pack, { folder, files: await stage(pack, folder) });
  }
  const folder = join(output, 'standalone');
  return { separate, standalone: { folder, files: stageStandalone(packages, staging, folder) } };
}

/**
 * Writes a tarball of each package to `destination`, and returns their paths in order. The packages need distinct names.
 *
 * @throws Error unless each tarball holds exactly the staged files.
 */
export function packFolders(packages: readonly Staged[], destination: string): string[] {
  const folders = packages.map(({ folder }) => folder);
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', destination, ...folders];
  const npm = process.env['npm_execpath'];
  const [program, ...script] = npm?.endsWith('npm-cli.js') ? [process.execPath, npm] : ['npm'];
  const output = execFileSync(program, [...script, ...args], {
    cwd: folders[0],
    env: TOOL_ENV,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'ignore'],
    maxBuffer: 2 ** 26,
  });
  const tarballs = Object.values(JSON.parse(output)) as { filename: string; files: { path: string }[] }[];
  return packages.map(({ folder, files }, index) => {
    const made = tarballs[index];
    if (made === undefined) throw new Error(`Expected npm to name the tarball of ${folder}, got ${output}`);
    const different = new Set(made.files.map(({ path }) => path)).symmetricDifference(new Set(files));
    if (different.size > 0) throw new Error(`${made.filename} and ${folder} differ in these files: ${[...different]}`);
    return join(destination, made.filename.replace(/^@/, '').replace('/', '-'));
  });
}
