/** A new project keeps its own tarball of Troupe, so that any package manager can install it on any machine. */

import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const PACK_SCRIPT = 'scripts/pack/pack-standalone.ts';

export const isClone = (path: string): boolean => existsSync(join(path, PACK_SCRIPT));

/** Reads a tarball, or builds one if `path` is a clone. */
export function ownTarball(path: string): Buffer {
  if (isClone(path)) return build(path);
  if (statSync(path, { throwIfNoEntry: false })?.isFile()) return readFileSync(path);
  throw new Error(`${path} is neither a tarball nor a clone of Troupe. Pass one of them with --troupe.`);
}

function build(clone: string): Buffer {
  process.stderr.write(`Building Troupe in ${clone}. This can take a few minutes.\n`);
  const output = mkdtempSync(join(tmpdir(), 'troupe-init-'));
  try {
    const { status, stdout } = spawnSync(process.execPath, [join(clone, PACK_SCRIPT), output], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const tarball = readdirSync(output).find((name) => name.endsWith('.tgz'));
    if (status === 0 && tarball !== undefined) return readFileSync(join(output, tarball));
    throw new Error(
      `Cannot build Troupe in ${clone}. Run npm ci there, and undo changes that do not compile.\n${stdout}`,
    );
  } finally {
    rmSync(output, { recursive: true, force: true });
  }
}
