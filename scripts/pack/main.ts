/**
 * `npm run pack` writes these tarballs:
 * - `dist/troupe-VERSION.tgz` is self-contained, and users install it. It is checked with publint and
 *   are-the-types-wrong. `npm run test:toolchains` installs and runs it.
 * - `dist/tarballs` holds the separate packages, which are installed together in a test project. There, `troupe` is
 *   only a facade. The self-contained tarball must stay out of that directory, or `npm install *.tgz` could install two
 *   copies of every package.
 * - `dist/raft`, `dist/pbft`, `dist/snapshot` and `dist/dht` hold those that one protocol needs.
 *
 * Are-the-types-wrong takes seconds for each entry point, so it checks only the main one. With `--lint-all`, the two
 * linters check every entry point of every tarball.
 */
import { mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { runTool } from '../run-tool.ts';
import { ROOT, readJson } from '../workspace.ts';
import { build, packFolders, type Staged } from './build.ts';
import { writeProtocolFolders } from './protocol-folders.ts';
import type { PublishedManifest } from './publish-manifest.ts';
import { smoke } from './smoke.ts';
import { FACADE } from './standalone.ts';

const DIST = join(ROOT, 'dist');
const TARBALLS = join(DIST, 'tarballs');

const { values } = parseArgs({ options: { 'lint-all': { type: 'boolean' } } });
const problems: string[] = [];
const tarballs: string[] = [];
const { separate, standalone } = await build();
rmSync(TARBALLS, { recursive: true, force: true });
mkdirSync(TARBALLS, { recursive: true });

const packed = packFolders([...separate.values()], TARBALLS);
for (const [index, [{ id, manifest }, staged]] of [...separate].entries()) {
  const made = packed[index] as string;
  const tarball = id === FACADE ? join(TARBALLS, `troupe-facade-${manifest.version}.tgz`) : made;
  renameSync(made, tarball);
  tarballs.push(tarball);
  await check(staged, tarball);
}
writeProtocolFolders(separate, DIST);
const [single] = packFolders([standalone], DIST) as [string];
await check(standalone, single);
if (problems.length === 0) problems.push(...(await smoke([...separate.keys()], tarballs)));

for (const problem of problems) console.error(problem);
console.log(
  problems.length === 0
    ? `ok: dist/${basename(single)}, and ${tarballs.length} separate packages in dist/tarballs`
    : `FAILED: ${problems.length} problems`,
);
process.exitCode = problems.length === 0 ? 0 : 1;

async function check(staged: Staged, tarball: string): Promise<void> {
  console.log(`packed ${basename(tarball)}: ${staged.files.length} files`);
  if (staged !== standalone && values['lint-all'] !== true) return;
  problems.push(...(await lint(staged.folder, tarball)));
  const entries = values['lint-all'] === true ? [] : ['--entrypoints', '.'];
  const typesAreRight = await runTool(['attw', tarball, '--profile', 'esm-only', '--quiet', ...entries]);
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
