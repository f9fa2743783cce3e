/** The files of one incarnation, with the operations and errors of Linux. Permissions are stored but not enforced. */
import { hash } from 'node:crypto';
import { constants, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DirectoryNode, FileNode, type FileTree, systemError, type TreeNode } from '../disk/file-tree.ts';
import type { Incarnation } from '../processes/incarnation.ts';
import type { FileCallFault } from '../processes/interruption.ts';
import { OpenFile } from './open-file.ts';
import { type Location, type LookupOptions, locate, namesIn } from './overlay.ts';

/** Above the descriptors of real files. */
export const FIRST_DESCRIPTOR = 2 ** 30;
const UMASK = 0o022;
const BLOCK_BYTES = 4_096;
const { O_CREAT, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY, S_IFDIR, S_IFREG } = constants;

export type Path = string | Uint8Array;

/** Times are in milliseconds. */
type Metadata = Record<'inode' | 'mode' | 'uid' | 'gid' | 'accessed' | 'modified' | 'created', number>;

/** The metadata on each disk. */
const tables = new WeakMap<FileTree, Map<TreeNode, Metadata>>();

export const textOf = (path: Path): string => Buffer.from(path).toString();

export class FileSystem {
  /** Returns the fault that ends the process in the current call, if one has been drawn by this step. */
  drawInterruption = (): FileCallFault | undefined => undefined;
  private readonly process: Incarnation;
  private readonly descriptors = new Map<number, OpenFile>();
  private nextDescriptor = FIRST_DESCRIPTOR;
  private suffixes = 0;

  constructor(process: Incarnation) {
    this.process = process;
  }

  get tree(): FileTree {
    return this.process.disk.files;
  }

  locate(path: Path, options?: LookupOptions): Location {
    return locate(this.tree, textOf(path), options);
  }

  /** Returns the real path that serves a read, or `undefined` if the disk does. */
  realPathOf(path: Path, options?: LookupOptions): Path | undefined {
    if ((this.tree.find('/') as DirectoryNode).hidden.size === 0) return path;
    const { node, real } = this.locate(path, options);
    return node === undefined ? real : undefined;
  }

  nodeAt(path: Path, options?: LookupOptions): TreeNode {
    const { node } = this.locate(path, options);
    if (node === undefined) throw systemError('ENOENT');
    return node;
  }

  open(path: Path, flags: number, mode = 0o666): OpenFile {
    const at = this.locate(path, { forChange: true });
    const isNew = (flags & O_CREAT) !== 0 && (at.node === undefined || (flags & O_EXCL) !== 0);
    const node = isNew ? this.create(at, new FileNode(), mode) : this.nodeAt(path);
    if (node instanceof DirectoryNode && (flags & (O_WRONLY | O_RDWR)) !== 0) throw systemError('EISDIR');
    const file = new OpenFile(this, node, flags);
    if ((flags & O_TRUNC) !== 0 && !isNew) file.resize(0);
    return file;
  }

  register(file: OpenFile): number {
    this.descriptors.set(this.nextDescriptor, file);
    return this.nextDescriptor++;
  }

  file(descriptor: number): OpenFile {
    const file = this.descriptors.get(descriptor);
    if (file === undefined) throw systemError('EBADF');
    return file;
  }

  close(descriptor: number): void {
    if (!this.descriptors.delete(descriptor)) throw systemError('EBADF');
  }

  /** With `isRecursive`, returns the first directory that it has created. */
  makeDirectory(path: string, mode: number, isRecursive: boolean): string | undefined {
    const at = this.locate(path, { forChange: true });
    if (isRecursive && at.node instanceof DirectoryNode) return undefined;
    const first = isRecursive && dirname(path) !== path ? this.makeDirectory(dirname(path), mode, true) : undefined;
    this.create(at, new DirectoryNode(), mode);
    return isRecursive ? (first ?? path) : undefined;
  }

  /** Returns six characters for `mkdtemp`. They use no choice of the run, which would shift those of a saved schedule. */
  nextSuffix(): string {
    return hash('sha256', `${this.process.name} ${this.process.number} ${this.suffixes++}`, 'base64')
      .replace(/\W/g, '')
      .slice(0, 6);
  }

  link(from: Path, to: Path): void {
    const node = this.nodeAt(from, { forChange: true });
    if (node instanceof DirectoryNode) throw systemError('EPERM');
    this.mayFail(true);
    this.tree.create(this.entry(to).path, node);
  }

  copy(from: Path, to: Path, isExclusive: boolean): void {
    const real = this.realPathOf(from);
    const bytes = real === undefined ? this.open(from, 0).read() : readFileSync(textOf(real));
    this.open(to, O_WRONLY | O_CREAT | O_TRUNC | (isExclusive ? O_EXCL : 0)).write(bytes);
  }

  rename(from: Path, to: Path): void {
    const [source, target] = [this.entry(from), this.entry(to)];
    const areDirectories = source.node instanceof DirectoryNode && target.node instanceof DirectoryNode;
    const isInside = `${target.path}/`.startsWith(`${source.path}/`);
    if (areDirectories && !isInside && namesIn(target).length > 0) throw systemError('ENOTEMPTY');
    if (source.node !== undefined && source.path.startsWith(`${target.path}/`)) throw systemError('ENOTEMPTY');
    this.mayFail(false);
    this.tree.rename(source.path, target.path);
  }

  remove(path: Path, kind: 'file' | 'directory' | 'tree'): void {
    const at = this.entry(path);
    if (kind === 'directory' && namesIn(at).length > 0) throw systemError('ENOTEMPTY');
    if (kind === 'file' && this.nodeAt(path) instanceof DirectoryNode) throw systemError('EISDIR');
    this.mayFail(false);
    this.tree.remove(at.path);
  }

  /** Returns the paths of a directory's entries, by name. */
  list(path: Path): [name: string, path: string][] {
    return namesIn(this.locate(path)).map((name) => [name, join(textOf(path), name)]);
  }

  metadata(node: TreeNode): Metadata {
    const table = tables.get(this.tree) ?? new Map<TreeNode, Metadata>();
    const now = this.process.main.clock.wall();
    const mode = node instanceof DirectoryNode ? 0o755 : 0o644;
    const found = table.get(node) ?? {
      inode: table.size + 1,
      mode,
      uid: 0,
      gid: 0,
      accessed: now,
      modified: now,
      created: now,
    };
    tables.set(this.tree, table.set(node, found));
    return found;
  }

  touch(node: TreeNode): void {
    this.metadata(node).modified = this.process.main.clock.wall();
  }

  /** Returns the fields from which Node.js builds a `Stats`. */
  stat(node: TreeNode, isBigInt: boolean): Float64Array | BigInt64Array {
    const { inode, mode, uid, gid, accessed, modified, created } = this.metadata(node);
    const size = node instanceof FileNode ? node.bytes.length : BLOCK_BYTES;
    const type = node instanceof DirectoryNode ? S_IFDIR : S_IFREG;
    const times = [accessed, modified, modified, created].flatMap((time) => [
      Math.trunc(time / 1_000),
      Math.round((time % 1_000) * 1e6),
    ]);
    const fields = [1, type | mode, 1, uid, gid, 0, BLOCK_BYTES, inode, size, Math.ceil(size / 512), ...times];
    return isBigInt ? BigInt64Array.from(fields, BigInt) : Float64Array.from(fields);
  }

  /** Injects the disk's faults. The rest of an event in which the process has exited changes nothing either. */
  mayFail(needsSpace: boolean): void {
    if (this.process.environment.interruption?.isRetrying === true) return;
    if (!this.process.main.isAlive) throw systemError('EIO');
    const interruption = this.drawInterruption();
    if (interruption?.isLate === true) return;
    const fault = interruption === undefined ? this.process.disk.writeFault(needsSpace) : 'failed';
    if (fault !== undefined) throw systemError(fault === 'full' ? 'ENOSPC' : 'EIO');
  }

  private entry(path: Path): Location {
    return this.locate(path, { forChange: true, keepsLink: true });
  }

  private create(at: Location, node: TreeNode, mode: number): TreeNode {
    if (at.node === undefined) this.mayFail(true);
    this.tree.create(at.path, node);
    this.metadata(node).mode = mode & ~UMASK;
    return node;
  }
}
