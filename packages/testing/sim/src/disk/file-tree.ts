/**
 * The files and directories of a simulated disk, each with a visible and a durable state.
 *
 * It promises no more than POSIX does. Syncing a file does not make its name durable, and syncing a directory does not
 * affect another one. A power loss undoes any subset of the unsynced changes to names, except that a rename is atomic
 * and the changes to one name stay in order. Paths are absolute and normalized. Errors have the codes of Node.js.
 */
import { posix } from 'node:path';
import type { Choose } from '@troupe/actors';
import type { TableImage, VolumeImage } from '@troupe/storage/memory';

const EMPTY = new Uint8Array(0);

/** A regular file. Its bytes are replaced, never modified. */
export class FileNode {
  bytes: Uint8Array = EMPTY;
  synced: Uint8Array = EMPTY;
  /** The length of the synced bytes that `node:fs` has not truncated since. A torn write cannot remove them. */
  keptLength = 0;
}

export class DirectoryNode {
  entries = new Map<string, TreeNode>();
  readonly synced = new Map<string, TreeNode>();
  /** For `node:fs`: the real directory beneath this one, and its names that no longer show through. */
  real: string | undefined = undefined;
  hidden = new Set<string>();
}

/** An image is the data file of a volume or table. It keeps track of its own unsynced writes. */
export type TreeNode = FileNode | DirectoryNode | VolumeImage | TableImage;

interface Entry {
  readonly directory: DirectoryNode;
  readonly name: string;
}

/** An atomic change to one entry, or to two in a rename. An undefined node removes the entry. */
type Change = readonly (Entry & { readonly node: TreeNode | undefined })[];

export class FileTree {
  private readonly root = new DirectoryNode();
  private unsynced: Change[] = [];

  find(path: string): TreeNode | undefined {
    let node: TreeNode | undefined = this.root;
    for (const name of path.split('/'))
      if (name !== '') node = node instanceof DirectoryNode ? node.entries.get(name) : undefined;
    return node;
  }

  list(path: string): string[] {
    const node = this.find(path);
    return node instanceof DirectoryNode ? [...node.entries.keys()].sort() : [];
  }

  /** Adds a node to an existing directory. */
  create(path: string, node: TreeNode): void {
    if (this.find(path) !== undefined) throw systemError('EEXIST');
    this.change([{ ...this.entryOf(path), node }]);
  }

  /** Creates a file or empties an existing one, as opening it for writing does. */
  truncate(path: string): FileNode {
    if (this.find(path) === undefined) this.create(path, new FileNode());
    const file = this.find(path);
    if (!(file instanceof FileNode)) throw systemError(file instanceof DirectoryNode ? 'EISDIR' : 'ENOTSUP');
    file.bytes = EMPTY;
    file.keptLength = 0;
    return file;
  }

  /** Creates a directory and its missing parents, and makes their names durable. */
  makeDirectory(path: string): void {
    let reached = '/';
    for (const name of path.split('/')) {
      if (name === '') continue;
      reached = posix.join(reached, name);
      const node = this.find(reached);
      if (node === undefined) this.create(reached, new DirectoryNode());
      else if (!(node instanceof DirectoryNode)) throw systemError(reached === path ? 'EEXIST' : 'ENOTDIR');
      this.syncName(reached);
    }
  }

  rename(from: string, to: string): void {
    const [source, target] = [this.entryOf(from), this.entryOf(to)];
    const [node, replaced] = [this.find(from), this.find(to)];
    if (node === undefined) throw systemError('ENOENT');
    if (node === replaced) return;
    if (from === '/' || to.startsWith(`${from}/`)) throw systemError('EINVAL');
    if (replaced instanceof DirectoryNode) {
      if (!(node instanceof DirectoryNode)) throw systemError('EISDIR');
      if (replaced.entries.size > 0) throw systemError('ENOTEMPTY');
    } else if (replaced !== undefined && node instanceof DirectoryNode) throw systemError('ENOTDIR');
    this.change([
      { ...source, node: undefined },
      { ...target, node },
    ]);
  }

  /** Removes a directory's contents one at a time, so a power loss can bring back any part of them. */
  remove(path: string): void {
    if (this.find(path) === undefined) return;
    for (const name of this.list(path)) this.remove(posix.join(path, name));
    this.change([{ ...this.entryOf(path), node: undefined }]);
  }

  /** Durably replaces the contents of a directory with a copy of `source`. */
  replace(path: string, source: DirectoryNode): void {
    this.makeDirectory(path);
    for (const name of this.list(path)) this.remove(posix.join(path, name));
    for (const [name, node] of source.entries) this.create(posix.join(path, name), copyOf(node));
    this.syncDirectory(path);
    this.directoryAt(path).hidden = new Set(source.hidden);
  }

  copyDirectory(path: string): DirectoryNode {
    return copyOf(this.directoryAt(path)) as DirectoryNode;
  }

  syncDirectory(given: string | DirectoryNode): void {
    const directory = typeof given === 'string' ? this.directoryAt(given) : given;
    this.sync((entry) => entry.directory === directory);
  }

  /** Makes one name durable, and leaves its siblings as they are. */
  syncName(path: string): void {
    const named = this.entryOf(path);
    this.sync((entry) => isSame(entry, named));
  }

  /** Discards a chosen part of everything that is not durable. If every choice is 0, nothing is lost. */
  losePower(choose: Choose): void {
    const lost: Change[] = [];
    for (const change of this.unsynced) {
      if (overlaps(change, lost) || choose('disk undoes a change', 2) === 1) lost.push(change);
      else apply(change, 'synced');
    }
    this.unsynced = [];
    recover(this.root, choose);
  }

  private change(change: Change): void {
    apply(change, 'entries');
    this.unsynced.push(change);
  }

  /** Makes the matching changes durable, with the earlier changes to the same names. */
  private sync(matches: (entry: Entry) => boolean): void {
    const durable: Change[] = [];
    for (const change of this.unsynced.toReversed())
      if (change.some(matches) || overlaps(change, durable)) durable.unshift(change);
    for (const change of durable) apply(change, 'synced');
    this.unsynced = this.unsynced.filter((change) => !durable.includes(change));
  }

  private entryOf(path: string): Entry {
    return { directory: this.directoryAt(posix.dirname(path)), name: posix.basename(path) };
  }

  private directoryAt(path: string): DirectoryNode {
    const node = this.find(path);
    if (node instanceof DirectoryNode) return node;
    if (node === undefined) this.directoryAt(posix.dirname(path));
    throw systemError(node === undefined ? 'ENOENT' : 'ENOTDIR');
  }
}

const DESCRIPTIONS = {
  EBADF: 'bad file descriptor',
  EEXIST: 'file already exists',
  EINVAL: 'invalid argument',
  EIO: 'i/o error',
  EISDIR: 'illegal operation on a directory',
  ENOENT: 'no such file or directory',
  ENOSPC: 'no space left on device',
  ENOTDIR: 'not a directory',
  ENOTEMPTY: 'directory not empty',
  ENOTSUP: 'the data file of a simulated volume or table has no bytes',
  EPERM: 'operation not permitted',
} as const;

export function systemError(code: keyof typeof DESCRIPTIONS): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: ${DESCRIPTIONS[code]}`), { code });
}

/** Returns a durable copy of the visible files, and of the synced contents of volumes and tables. */
function copyOf(node: TreeNode): TreeNode {
  if (node instanceof FileNode) return Object.assign(new FileNode(), { bytes: node.bytes, synced: node.bytes });
  if (!(node instanceof DirectoryNode)) return node.copyDurable();
  const copy = Object.assign(new DirectoryNode(), { real: node.real, hidden: new Set(node.hidden) });
  for (const [name, child] of node.entries) copy.synced.set(name, copyOf(child));
  copy.entries = new Map(copy.synced);
  return copy;
}

function apply(change: Change, state: 'entries' | 'synced'): void {
  for (const { directory, name, node } of change) {
    if (node === undefined) directory[state].delete(name);
    else directory[state].set(name, node);
  }
}

function isSame(one: Entry, other: Entry): boolean {
  return one.directory === other.directory && one.name === other.name;
}

function overlaps(change: Change, others: readonly Change[]): boolean {
  return others.flat().some((other) => change.some((entry) => isSame(entry, other)));
}

/** Resets a subtree to its durable state. An unsynced file keeps its new bytes, its old bytes, or a torn prefix. */
function recover(node: TreeNode, choose: Choose): void {
  if (node instanceof DirectoryNode) {
    node.entries = new Map(node.synced);
    for (const child of node.entries.values()) recover(child, choose);
  } else if (node instanceof FileNode && node.bytes !== node.synced) {
    const { bytes, synced } = node;
    const fate = choose('disk loses or tears a file', bytes.length > 0 ? 3 : 2);
    if (fate === 1) node.bytes = synced;
    if (fate === 2) {
      const written = bytes.length - 1 - choose('disk bytes lost', bytes.length);
      node.bytes = Buffer.concat([bytes.subarray(0, written), synced.subarray(written, node.keptLength)]);
    }
    node.synced = node.bytes;
  }
}
