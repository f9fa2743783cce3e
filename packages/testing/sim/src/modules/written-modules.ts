/** Finds the modules and JSON files that a process has changed on its simulated disk. Call these without guards. */
import { statSync } from 'node:fs';
import { dirname, isAbsolute, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type DirectoryNode, FileNode, type FileTree } from '../disk/file-tree.ts';
import { locate } from '../files/overlay.ts';

const SUFFIXES = ['', '.js', '.json', '/index.js', '/index.json'];

/** Installed packages are read from the real disk, because every incarnation loads thousands of their files. */
const mayDiffer = (tree: FileTree, path: string): boolean =>
  (tree.find('/') as DirectoryNode).hidden.size > 0 && !/[\\/]node_modules[\\/]/.test(path);

/** Returns the file that `require` finds, if that is on the simulated disk. */
export function resolveWritten(tree: FileTree, specifier: string, parent: string): string | undefined {
  if (!specifier.startsWith('.') && !isAbsolute(specifier)) return undefined;
  const path = resolve(dirname(parent), specifier);
  for (const suffix of mayDiffer(tree, path) ? SUFFIXES : []) {
    const { node, real } = locate(tree, path + suffix);
    if (node instanceof FileNode) return path + suffix;
    if (real !== undefined && statSync(real, { throwIfNoEntry: false })?.isFile()) break;
  }
  return undefined;
}

/** Returns the text of a module, or `undefined` if the real file has it. @throws with `code` if it was deleted */
export function readWritten(tree: FileTree, url: string, code: string): string | undefined {
  const path = fileURLToPath(url);
  if (!mayDiffer(tree, path)) return undefined;
  const { node, real } = locate(tree, path);
  if (node instanceof FileNode) return Buffer.from(node.bytes).toString();
  if (real === undefined) throw Object.assign(new Error(`Cannot find module '${path}'`), { code });
  return undefined;
}
