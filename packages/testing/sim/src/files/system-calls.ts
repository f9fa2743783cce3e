/** The synchronous forms of the native functions beneath `node:fs`, for paths and descriptors on a simulated disk. */
import { constants, lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DirectoryNode, systemError, type TreeNode } from '../disk/file-tree.ts';
import { type FileSystem, type Path, textOf } from './file-system.ts';
import type { OpenFile, Position } from './open-file.ts';

export type SystemCall = (files: FileSystem, ...args: never[]) => unknown;
type Encoding = BufferEncoding | 'buffer' | undefined;

/** The types of directory entries in libuv. */
const [FILE, DIRECTORY, LINK] = [1, 2, 3];

const bytesOf = (view: ArrayBufferView): Buffer => Buffer.from(view.buffer, view.byteOffset, view.byteLength);
const encoded = (name: string, encoding: Encoding): Path =>
  encoding === 'buffer' ? Buffer.from(name) : Buffer.from(name).toString(encoding ?? 'utf8');
const opened = (files: FileSystem, file: Path | number, flags: number, mode?: number): OpenFile =>
  typeof file === 'number' ? files.file(file) : files.open(file, flags, mode);
const changed = (files: FileSystem, file: Path | number): TreeNode =>
  typeof file === 'number' ? files.file(file).node : files.nodeAt(file, { forChange: true });

function stat(files: FileSystem, path: Path, isBigInt: boolean, _request: unknown, mustExist = true): unknown {
  return mustExist || files.locate(path).node !== undefined ? files.stat(files.nodeAt(path), isBigInt) : undefined;
}

function typeAt(files: FileSystem, path: string): number {
  const { node, real = '' } = files.locate(path, { keepsLink: true });
  const stats = node === undefined ? lstatSync(real) : undefined;
  if (stats?.isSymbolicLink()) return LINK;
  return node instanceof DirectoryNode || stats?.isDirectory() ? DIRECTORY : FILE;
}

/** The calls that also work on real files. Those with flags do so only if they open a file for reading. */
export const READS: Readonly<Record<string, SystemCall>> = {
  stat,
  lstat: stat,
  fstat: (files, fd: number, isBigInt: boolean) => files.stat(files.file(fd).node, isBigInt),
  access: (files, path: Path) => void files.nodeAt(path),
  existsSync: (files, path: Path) => files.locate(path).node !== undefined,
  internalModuleStat: (files, path: Path) => Number(files.nodeAt(path) instanceof DirectoryNode),
  realpath: (files, path: Path, encoding: Encoding) =>
    files.nodeAt(path) && encoded(files.locate(path).path.replace(/^\/(?=\w:)/, ''), encoding),
  readlink(files, path: Path) {
    throw files.nodeAt(path) && systemError('EINVAL');
  },
  readdir(files, path: Path, encoding: Encoding, withTypes: boolean) {
    const entries = files.list(path);
    const names = entries.map(([name]) => encoded(name, encoding));
    return withTypes ? [names, entries.map(([, child]) => typeAt(files, child))] : names;
  },
  /** Since Node.js 26. With types, it returns the names grouped by directory, and the size of each group. */
  readdirRecursive(files, root: Path, encoding: Encoding, withTypes: boolean) {
    const [directories, names, types, counts]: [string[], Path[], number[], number[]] = [[''], [], [], []];
    for (const directory of directories) {
      const parent = join(textOf(root), directory);
      const real = files.realPathOf(parent);
      const entries = real === undefined ? files.list(parent).map(([name]) => name) : readdirSync(textOf(real));
      counts.push(entries.length);
      for (const name of entries) {
        names.push(encoded(withTypes ? name : join(directory, name), encoding));
        types.push(typeAt(files, join(parent, name)));
        if (types.at(-1) === DIRECTORY) directories.push(join(directory, name));
      }
    }
    return withTypes ? [names, types, counts, directories.map((path) => encoded(path, encoding))] : names;
  },
  open: (files, path: Path, flags: number, mode: number) => files.register(files.open(path, flags, mode)),
  close: (files, fd: number) => files.close(fd),
  fsync: (files, fd: number) => files.file(fd).sync(),
  fdatasync: (files, fd: number) => files.file(fd).sync(),
  readFileUtf8: (files, file: Path | number, flags: number) => opened(files, file, flags).read().toString(),
  read: (files, fd: number, target: ArrayBufferView, offset: number, length: number, position: Position) =>
    files.file(fd).read(length, position).copy(bytesOf(target), offset),
  readBuffers(files, fd: number, targets: ArrayBufferView[], position: Position) {
    const bytes = files.file(fd).read(
      targets.reduce((sum, { byteLength }) => sum + byteLength, 0),
      position,
    );
    return targets.reduce((copied, target) => copied + bytes.copy(bytesOf(target), 0, copied), 0);
  },
};

const chmod: SystemCall = (files, file: Path | number, mode: number) =>
  void Object.assign(files.metadata(changed(files, file)), { mode: mode & 0o7777 });
const chown: SystemCall = (files, file: Path | number, uid: number, gid: number) =>
  void Object.assign(files.metadata(changed(files, file)), uid >= 0 && { uid }, gid >= 0 && { gid });
const utimes: SystemCall = (files, file: Path | number, accessed: number, modified: number) =>
  void Object.assign(files.metadata(changed(files, file)), { accessed: accessed * 1_000, modified: modified * 1_000 });

export const CHANGES: Readonly<Record<string, SystemCall>> = {
  ...{ chmod, fchmod: chmod, chown, fchown: chown, lchown: chown, utimes, futimes: utimes, lutimes: utimes },
  writeBuffer: (files, fd: number, data: ArrayBufferView, offset: number, length: number, position: Position) =>
    files.file(fd).write(
      bytesOf(data)
        .subarray(offset ?? 0)
        .subarray(0, length ?? undefined),
      position,
    ),
  writeBuffers: (files, fd: number, parts: ArrayBufferView[], position: Position) =>
    files.file(fd).write(Buffer.concat(parts.map(bytesOf)), position),
  writeString: (files, fd: number, text: string, position: Position, encoding: BufferEncoding) =>
    files.file(fd).write(Buffer.from(text, encoding), position),
  writeFileUtf8: (files, file: Path | number, text: string, flags: number, mode: number) =>
    void opened(files, file, flags, mode).write(Buffer.from(text)),
  ftruncate: (files, fd: number, length: number) => files.file(fd).resize(length),
  rename: (files, from: Path, to: Path) => files.rename(from, to),
  link: (files, from: Path, to: Path) => files.link(from, to),
  copyFile: (files, from: Path, to: Path, mode: number) => files.copy(from, to, (mode & constants.COPYFILE_EXCL) !== 0),
  unlink: (files, path: Path) => files.remove(path, 'file'),
  rmdir: (files, path: Path) => files.remove(path, 'directory'),
  rmSync: (files, path: Path) => files.remove(path, 'tree'),
  mkdir: (files, path: Path, mode: number, isRecursive: boolean) =>
    files.makeDirectory(textOf(path), mode, isRecursive),
  mkdtemp(files, prefix: Path, encoding: Encoding) {
    for (;;) {
      const path = `${textOf(prefix)}${files.nextSuffix()}`;
      if (files.locate(path, { forChange: true }).node !== undefined) continue;
      files.makeDirectory(path, 0o700, false);
      return encoded(path, encoding);
    }
  },
};
