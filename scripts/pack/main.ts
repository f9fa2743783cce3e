/**
 * `npm run pack` writes tarballs to `dist/tarballs` and checks each with publint and are-the-types-wrong:
 * - `troupe-VERSION.tgz` is self-contained.
 * - `troupe-NAME-VERSION.tgz` is the package `@troupe/NAME`.
 * - `troupe-facade-VERSION.tgz` is `troupe` as a facade that depends on those packages. `npm install *.tgz` installs it
 *   instead of the self-contained one because it sorts later, so the project gets one copy of each package.
 */
import { mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { runTool } from '../run-tool.ts';
import { ROOT, readJson } from '../workspace.ts';
import { build, packFolder, type Staged } from './build.ts';
import type { PublishedManifest } from './publish-manifest.ts';
import { smoke } from './smoke.ts';
import { FACADE } from './standalone.ts';

const TARBALLS = join(ROOT, 'dist', 'tarballs');

const problems: string[] = [];
const tarballs: string[] = [];
const { separate, standalone } = await build();
rmSync(TARBALLS, { recursive: true, force: true });
mkdirSync(TARBALLS, { recursive: true });

for (const [{ id, manifest }, staged] of separate)
  await pack(staged, id === FACADE ? `troupe-facade-${manifest.version}.tgz` : undefined);
await pack(standalone);
if (problems.length === 0) problems.push(...(await smoke([...separate.keys()], tarballs.toSorted())));

for (const problem of problems) console.error(problem);
console.log(
  problems.length === 0 ? `ok: ${tarballs.length} tarballs in dist/tarballs` : `FAILED: ${problems.length} problems`,
);
process.exitCode = problems.length === 0 ? 0 : 1;

async function pack(staged: Staged, name?: string): Promise<void> {
  const packed = packFolder(staged, TARBALLS);
  const tarball = join(TARBALLS, name ?? basename(packed));
  renameSync(packed, tarball);
  tarballs.push(tarball);
  console.log(`packed ${basename(tarball)}: ${staged.files.length} files`);
  problems.push(...(await lint(staged.folder, tarball)));
  const typesAreRight = await runTool(['attw', tarball, '--profile', 'esm-only', '--quiet']);
  if (!typesAreRight) problems.push(`are-the-types-wrong found problems: attw ${tarball}`);
}

async function lint(folder: string, tarball: string): Promise<string[]> {
  const manifest = readJson<PublishedManifest>(join(folder, 'package.json'));
  const bytes = readFileSync(tarball);
  const pack = { tarball: bytes.buffer.slice(bytes.byteOffset, bytes.byteOffset + bytes.byteLength) };
  const { messages } = await publint({ pack, level: 'warning', strict: true });
  return messages.map(
    (message) => `${manifest.name}: publint: ${formatMessage(message, { ...manifest }) ?? message.code}`,
  );
}
