/**
 * Lays a simulated disk over the real files, as a container does over its image. A real entry is copied to the disk
 * before its first change, and hidden from then on. Call these functions without guards, because they read real files.
 */
import { lstatSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { join, resolve, sep } from 'node:path';
import { DirectoryNode, FileNode, type FileTree, systemError, type TreeNode } from '../disk/file-tree.ts';

export interface Location {
  /** The path in the tree. */
  readonly path: string;
  readonly node: TreeNode | undefined;
  /** The real path that shows through, which may not exist. */
  readonly real: string | undefined;
}

export interface LookupOptions {
  /** Whether to copy the entry and its parents to the disk. */
  readonly forChange?: boolean;
  /** Whether a symbolic link at the end of the path stands for itself. */
  readonly keepsLink?: boolean;
}

const QUIET = { throwIfNoEntry: false } as const;

export function locate(tree: FileTree, path: string, options: LookupOptions = {}): Location {
  if (path === '') throw systemError('ENOENT');
  const names = resolve(path).split(sep).filter(Boolean);
  // On Windows, the first name is the drive.
  let at: Location = { path: '/', node: tree.find('/'), real: sep === '/' ? '/' : '' };
  for (const [index, name] of names.entries()) {
    const parent = at.node;
    if (parent !== undefined && !(parent instanceof DirectoryNode)) throw systemError('ENOTDIR');
    at = childOf(at, name);
    const follows = index < names.length - 1 || options.keepsLink !== true;
    if (follows && at.node === undefined && at.real !== undefined && lstatSync(at.real, QUIET)?.isSymbolicLink())
      return locate(tree, join(realpathSync.native(at.real), ...names.slice(index + 1)), options);
    if (options.forChange === true && parent?.hidden.has(name) === false) at = copyUp(parent, name, at);
  }
  return at;
}

/** Returns the sorted names in a directory of the disk, with those of the real directory beneath. */
export function namesIn({ node, real }: Location): string[] {
  if (!(node instanceof DirectoryNode)) throw systemError(node === undefined ? 'ENOENT' : 'ENOTDIR');
  const beneath = real !== undefined && statSync(real, QUIET)?.isDirectory() ? readdirSync(real) : [];
  return [...new Set([...node.entries.keys(), ...beneath.filter((name) => !node.hidden.has(name))])].sort();
}

function childOf(parent: Location, name: string): Location {
  const directory = parent.node as DirectoryNode | undefined;
  const node = directory?.entries.get(name);
  const path = `${parent.path.replace(/\/$/, '')}/${name}`;
  if (directory?.hidden.has(name)) return { path, node, real: node instanceof DirectoryNode ? node.real : undefined };
  return { path, node, real: parent.real === '' ? `${name}${sep}` : parent.real && join(parent.real, name) };
}

function copyUp(parent: DirectoryNode, name: string, { path, node: existing, real }: Location): Location {
  const stats = real === undefined ? undefined : statSync(real, QUIET);
  let node = existing;
  if (node === undefined && stats !== undefined) {
    const bytes = stats.isFile() ? readFileSync(real as string) : Buffer.alloc(0);
    node = stats.isDirectory() ? new DirectoryNode() : Object.assign(new FileNode(), { bytes, synced: bytes });
    parent.entries.set(name, node);
    parent.synced.set(name, node);
  }
  parent.hidden.add(name);
  if (node instanceof DirectoryNode) node.real = real;
  return { path, node, real: node instanceof DirectoryNode ? real : undefined };
}
