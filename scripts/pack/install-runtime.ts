/** `node scripts/pack/install-runtime.ts FOLDER` writes the bundled runtime packages to FOLDER/node_modules. */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT, readPackages } from '../workspace.ts';
import { joinModules, RUNTIME } from './join.ts';
import { publishManifest } from './publish-manifest.ts';
import { finish } from './stage.ts';

const [project] = process.argv.slice(2);
if (project === undefined) throw new Error('Expected a folder: node scripts/pack/install-runtime.ts FOLDER');
const installed = join(project, 'node_modules');
for (const pack of readPackages()) {
  if (!RUNTIME.has(pack.id)) continue;
  const folder = join(installed, pack.manifest.name);
  const files = [
    { path: 'package.json', text: JSON.stringify(publishManifest(pack.manifest)) },
    ...(await joinModules(pack, ROOT)),
  ];
  for (const { path, text } of files) {
    const file = join(folder, path);
    mkdirSync(dirname(file), { recursive: true });
    // Another run may be reading it.
    writeFileSync(`${file}.${process.pid}`, path.endsWith('.js') ? finish(path, text) : text);
    renameSync(`${file}.${process.pid}`, file);
  }
}
