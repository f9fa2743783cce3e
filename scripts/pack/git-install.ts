/**
 * Turns npm's temporary clone into the self-contained `troupe` package, which npm then packs. Only `prepare.js` may
 * import this module, because it overwrites the workspace's files.
 *
 * npm reads `dependencies` and `bin` from the root manifest before this runs, so the root manifest declares them too.
 */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Manifest, ROOT, readJson } from '../workspace.ts';
import { build } from './build.ts';

const output = mkdtempSync(join(tmpdir(), 'troupe-git-'));
const { bin } = readJson<Manifest>(join(ROOT, 'package.json'));
const launcher = bin?.['troupe'] as string;
try {
  const { folder } = (await build(output)).standalone;
  const manifest = readJson<Manifest>(join(folder, 'package.json'));
  cpSync(folder, ROOT, { recursive: true });
  rmSync(join(ROOT, '.gitignore'));
  writeFileSync(join(ROOT, launcher), `#!/usr/bin/env node\nimport '../${manifest.bin?.['troupe']}';\n`);
  writeFileSync(join(ROOT, 'package.json'), JSON.stringify({ ...manifest, bin }, null, 2));
} finally {
  rmSync(output, { recursive: true, force: true });
}
