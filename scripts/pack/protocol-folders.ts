/**
 * Gives each protocol a folder with the tarballs that it needs, for `npm install FOLDER/*.tgz`.
 *
 * Their manifests name no `@troupe/*` package. npm looks up every dependency in a registry, even one that the same
 * command installs from a file, and Troupe does not own those names there.
 */
import { copyFileSync, cpSync, mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { type Package, readJson } from '../workspace.ts';
import { packFolders, type Staged } from './build.ts';
import { withDependencies } from './standalone.ts';

const PROTOCOLS = ['raft', 'pbft', 'snapshot', 'dht'];

export function writeProtocolFolders(separate: ReadonlyMap<Package, Staged>, output: string): void {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'troupe-protocols-'));
  const all = neededBy(PROTOCOLS, [...separate.keys()]);
  const copies = all.map((pack) => withoutSiblings(separate.get(pack) as Staged, join(scratch.path, pack.id)));
  const tarballs = packFolders(copies, scratch.path);
  for (const protocol of PROTOCOLS) {
    const folder = join(output, protocol);
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder);
    for (const pack of neededBy([protocol], all)) {
      const tarball = tarballs[all.indexOf(pack)] as string;
      copyFileSync(tarball, join(folder, basename(tarball)));
    }
  }
}

function neededBy(protocols: readonly string[], packages: readonly Package[]): Package[] {
  // A program also needs `createSystem`.
  return withDependencies(['threads', ...protocols], packages);
}

function withoutSiblings(staged: Staged, folder: string): Staged {
  cpSync(staged.folder, folder, { recursive: true });
  const file = join(folder, 'package.json');
  const text = JSON.stringify(readJson(file), (key, value) => (key.startsWith('@troupe/') ? undefined : value), 2);
  writeFileSync(file, `${text}\n`);
  return { ...staged, folder };
}
