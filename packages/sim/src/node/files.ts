/** Asynchronous reads of real files, such as templates and static assets. Each runs synchronously, and completes later. */
import fs from 'node:fs';
import { simError } from '../errors.ts';
import { opensForWriting } from '../guards/guarded-apis.ts';
import type { AnyFunction } from '../guards/guards.ts';
import type { SimThread } from './sim-thread.ts';
import type { Call, Patch, StandIn, StandIns } from './stand-in.ts';
import { completeJob } from './thread-pool.ts';

const GUARDED = ['access', 'readdir', 'readFile', 'realpath', 'stat'];
/** The forms of these that take a callback have no guard. */
const UNGUARDED = ['lstat', 'readlink'];
const READ_BYTES = 16_384;

/** The thread that opened each file descriptor. */
const owners = new Map<number, SimThread>();

/** Returns the arguments for the callback, after the error. */
type Operation = (call: Call, ...args: never[]) => unknown[];

const synchronous =
  (name: string): Operation =>
  (_call, ...args) => [Reflect.get(fs, `${name}Sync`)(...args)];

export const FILE_READS: StandIns = Object.fromEntries([
  ['fs.open', withCallback(open)],
  ...GUARDED.map((name) => [`fs.${name}`, withCallback(synchronous(name))]),
  ...[...GUARDED, ...UNGUARDED].map((name) => [`fs/promises.${name}`, withPromise(synchronous(name))]),
]);

export function filePatches(): Patch[] {
  const plain = [...UNGUARDED, 'fstat'].map((name): Patch => [fs, name, withCallback(synchronous(name))]);
  return [
    ...plain,
    [fs, 'read', withCallback(read)],
    [fs, 'close', withCallback(synchronous('close'))],
    [fs, 'closeSync', close],
  ];
}

function open({ node, thread }: Call, path: string, flags: string | number = 'r'): unknown[] {
  if (opensForWriting([path, flags])) {
    const message = `Cannot call fs.open to write ${path} in a simulated run. Store data in a service with storage: { directory }.`;
    node.fail(simError('TROUPE_SIM_ESCAPE', message));
  }
  const descriptor = fs.openSync(path, flags);
  owners.set(descriptor, thread);
  thread.host.onCrash(() => {
    if (owners.get(descriptor) !== thread) return;
    owners.delete(descriptor);
    fs.closeSync(descriptor);
  });
  return [descriptor];
}

function close({ original }: Call, descriptor: number): void {
  owners.delete(descriptor);
  original(descriptor);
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
