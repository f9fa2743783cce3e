/** A descriptor of a file or directory on a simulated disk. */
import { constants } from 'node:fs';
import { DirectoryNode, FileNode, systemError, type TreeNode } from '../disk/file-tree.ts';
import type { FileSystem } from './file-system.ts';

const { O_APPEND, O_DSYNC, O_RDWR, O_SYNC, O_WRONLY } = constants;

/** Any other value than an offset selects the descriptor's own position. */
export type Position = number | bigint | null | undefined;

const offsetOf = (position: Position): number | undefined =>
  Number(position ?? -1) >= 0 ? Number(position) : undefined;

export class OpenFile {
  readonly node: TreeNode;
  private readonly system: FileSystem;
  private readonly flags: number;
  private position = 0;

  constructor(system: FileSystem, node: TreeNode, flags: number) {
    this.system = system;
    this.node = node;
    this.flags = flags;
  }

  read(length = Number.POSITIVE_INFINITY, position?: Position): Buffer {
    if ((this.flags & O_WRONLY) !== 0) throw systemError('EBADF');
    const start = offsetOf(position) ?? this.position;
    const bytes = Buffer.from(this.file.bytes.subarray(start, start + length));
    if (offsetOf(position) === undefined) this.position += bytes.length;
    return bytes;
  }

  write(data: Uint8Array, position?: Position): number {
    if ((this.flags & (O_WRONLY | O_RDWR)) === 0) throw systemError('EBADF');
    if (data.length === 0) return 0;
    const { length } = this.file.bytes;
    const start = (this.flags & O_APPEND) !== 0 ? length : (offsetOf(position) ?? this.position);
    this.resize(Math.max(length, start + data.length));
    this.file.bytes.set(data, start);
    if (offsetOf(position) === undefined) this.position = start + data.length;
    if ((this.flags & (O_SYNC | O_DSYNC)) !== 0) this.sync();
    return data.length;
  }

  /** Replaces the bytes with a copy of this length. */
  resize(length: number): void {
    const { file, system } = this;
    if ((this.flags & (O_WRONLY | O_RDWR)) === 0) throw systemError('EINVAL');
    system.mayFail(length > file.bytes.length);
    file.keptLength = Math.min(file.bytes === file.synced ? file.bytes.length : file.keptLength, length);
    const bytes = Buffer.alloc(length);
    bytes.set(file.bytes.subarray(0, length));
    file.bytes = bytes;
    system.touch(file);
  }

  sync(): void {
    this.system.mayFail(false);
    if (this.node instanceof DirectoryNode) this.system.tree.syncDirectory(this.node);
    else this.file.synced = this.file.bytes;
  }

  private get file(): FileNode {
    if (this.node instanceof FileNode) return this.node;
    throw systemError(this.node instanceof DirectoryNode ? 'EISDIR' : 'ENOTSUP');
  }
}
