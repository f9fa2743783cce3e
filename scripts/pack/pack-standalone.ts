/**
 * `node scripts/pack/pack-standalone.ts FOLDER` writes the self-contained tarball, unchecked, and prints its path. With
 * `--protocols`, it also writes the folders of the protocols.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { build, packFolders } from './build.ts';
import { writeProtocolFolders } from './protocol-folders.ts';

const { values, positionals } = parseArgs({ options: { protocols: { type: 'boolean' } }, allowPositionals: true });
const [folder] = positionals;
if (folder === undefined) throw new Error('Expected a folder: node scripts/pack/pack-standalone.ts FOLDER');
const staging = resolve(folder, 'staged');
const { separate, standalone } = await build(staging);
if (values.protocols) writeProtocolFolders(separate, folder);
console.log(...packFolders([standalone], resolve(folder)));
