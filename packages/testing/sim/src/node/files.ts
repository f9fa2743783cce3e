/** The functions of `node:fs`. An asynchronous read runs synchronously and completes later. The rest use the binding. */
import fs from 'node:fs';
import { simError } from '../errors.ts';
import { FILE_CHANGES, opensForWriting } from '../guards/guarded-apis.ts';
import type { AnyFunction } from '../guards/guards.ts';
import { bindingPatches, canReplaceBinding, closeWithThread, hasWriteFileJob } from './file-binding.ts';
import type { Call, Patch, StandIn, StandIns } from './stand-in.ts';
import { completeJob } from './thread-pool.ts';

const GUARDED = ['access', 'readdir', 'readFile', 'realpath', 'stat'];
/** The forms of these that take a callback have no guard. */
const UNGUARDED = ['lstat', 'readlink'];
const READ_BYTES = 16_384;
const CHANGES = FILE_CHANGES.filter((name) => name !== 'cp' && name !== 'symlink');

/** Returns the arguments for the callback, after the error. */
type Operation = (call: Call, ...args: never[]) => unknown[];

const synchronous =
  (name: string): Operation =>
  (_call, ...args) => [Reflect.get(fs, `${name}Sync`)(...args)];

const READS: StandIns = Object.fromEntries([
  ...GUARDED.map((name) => [`fs.${name}`, withCallback(synchronous(name))]),
  ...[...GUARDED, ...UNGUARDED].map((name) => [`fs/promises.${name}`, withPromise(synchronous(name))]),
]);

/** Calls Node's own function, which reaches the simulated disk through the binding. */
function throughBinding({ node, original }: Call, ...args: unknown[]): unknown {
  if (canReplaceBinding()) return original(...args);
  return node.fail(
    simError('TROUPE_SIM_ESCAPE', 'Cannot simulate file writes, because this Node.js hides process.binding.'),
  );
}

/** Opens the file first, because Node.js 26 uses its native job only for a path. */
function writeFile(call: Call, ...args: unknown[]): unknown {
  const [path, data] = args;
  const callback = args.at(-1) as AnyFunction;
  if (!hasWriteFileJob() || typeof path === 'number' || typeof callback !== 'function')
    return throughBinding(call, ...args);
  const options = args.length > 3 ? args[2] : undefined;
  const { flag, mode } = Object(options) as { flag?: string; mode?: number };
  return fs.open(path as string, flag || 'w', mode ?? 0o666, (error, fd) => {
    if (error) return void callback(error);
    call.original(fd, data, options, (failure: unknown) => fs.close(fd, (closing) => callback(failure ?? closing)));
  });
}

const THROUGH_BINDING = [
  ...CHANGES.flatMap((name) => [`fs.${name}`, `fs.${name}Sync`, `fs/promises.${name}`]),
  ...['fs.createWriteStream', 'fs.openSync', 'fs/promises.glob', 'fs/promises.open'],
];

export const FILES: StandIns = {
  ...READS,
  ...Object.fromEntries(THROUGH_BINDING.map((name) => [name, throughBinding])),
  'fs.writeFile': writeFile,
  'fs.open': (call, ...args) => (opensForWriting(args) ? throughBinding : withCallback(open))(call, ...args),
  'fs/promises.readFile': (call, ...args) =>
    'fd' in Object(args[0]) ? call.original(...args) : withPromise(synchronous('readFile'))(call, ...args),
  'fs.opendir': withCallback(synchronous('opendir')),
  'fs/promises.opendir': withPromise(synchronous('opendir')),
};

export function filePatches(): Patch[] {
  const plain = [...UNGUARDED, 'fstat'].map((name): Patch => [fs, name, withCallback(synchronous(name))]);
  return [
    ...plain,
    [fs, 'read', withCallback(read)],
    [fs, 'close', withCallback(synchronous('close'))],
    [fs, 'opendirSync', openDirectory],
    ...bindingPatches(),
  ];
}

function open({ thread }: Call, path: string, flags: string | number = 'r'): unknown[] {
  return [closeWithThread(thread, fs.openSync(path, flags))];
}

/** Node's `Dir` has a binding of its own, which would list only the real directory. */
function openDirectory(call: Call<never>, path: string, options?: object): object {
  const entries = fs.readdirSync(path, { ...options, withFileTypes: true });
  const readSync = (): fs.Dirent | null => entries.shift() ?? null;
  const closeSync = (): void => void entries.splice(0);
  const later =
    (operation: () => unknown) =>
    (...args: never[]) =>
      (args.length === 0 ? withPromise : withCallback)(() => [operation()])(call, ...args);
  return {
    ...{ path, readSync, closeSync, read: later(readSync), close: later(closeSync), [Symbol.dispose]: closeSync },
    async *[Symbol.asyncIterator]() {
      yield* entries.splice(0);
    },
  };
}

function read(_call: Call, descriptor: number, first?: Buffer | { buffer?: Buffer }, ...rest: unknown[]): unknown[] {
  const args = ArrayBuffer.isView(first) ? [first, ...rest] : [first?.buffer ?? Buffer.alloc(READ_BYTES), first];
  return [(fs.readSync as AnyFunction)(descriptor, ...args), args[0]];
}

function perform(call: Call, operation: Operation, args: never[], callback: AnyFunction | undefined): void {
  let results: unknown[];
  try {
    results = [null, ...operation(call, ...args)];
  } catch (error) {
    results = [error];
  }
  completeJob(call.thread, () => callback?.(...results));
}

function withCallback(operation: Operation): StandIn {
  return (call, ...args) => perform(call, operation, args, typeof args.at(-1) === 'function' ? args.pop() : undefined);
}

function withPromise(operation: Operation): StandIn {
  return (call, ...args) =>
    new Promise((resolve, reject) =>
      perform(call, operation, args, (error, value) => (error === null ? resolve(value) : reject(error))),
    );
}
