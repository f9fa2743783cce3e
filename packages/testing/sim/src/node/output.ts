/** Turns the output of a simulated process into log entries, which appear in the diagram. */
import fs from 'node:fs';
import { format, stripVTControlCharacters } from 'node:util';
import type { LogLevel } from '@troupe/actors';
import type { LogEntry } from '../actors/nodes/cluster.ts';
import type { Call, Patch } from './stand-in.ts';

/** In the order of pino's and bunyan's numbers, 10 to 60. */
const LEVELS: readonly LogLevel[] = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'];
const CONSOLE = { log: 'info', info: 'info', debug: 'debug', warn: 'warn', error: 'error' } as const;

type Chunk = string | Uint8Array;

export function outputPatches(): Patch[] {
  const methods = Object.entries(CONSOLE).map(([name, level]): Patch => {
    const log = (call: Call, ...args: unknown[]): void => {
      const text = format(...args);
      // An argument may change before the event ends.
      print(call, level, text, () => call.original(...(format(...args) === text ? args : [text])));
    };
    return [console, name, log];
  });
  const streams = [process.stdout, process.stderr].map((stream, index): Patch => {
    const write = (call: Call, chunk: Chunk, ...rest: unknown[]): boolean => {
      writeTo(call, index + 1, chunk);
      callBack(rest);
      return true;
    };
    return [stream, 'write', write];
  });
  return [...methods, ...streams, [fs, 'write', writeFile], [fs, 'writeSync', writeFile], [fs, 'fsync', syncFile]];
}

/** pino writes to the file descriptor directly. */
function writeFile(call: Call, descriptor: number, data: Chunk, ...rest: unknown[]): unknown {
  if (descriptor !== 1 && descriptor !== 2) return call.original(descriptor, data, ...rest);
  const [offset, length] = rest.filter((value) => typeof value === 'number');
  const chunk = typeof data === 'string' ? data : data.subarray(offset).subarray(0, length);
  writeTo(call, descriptor, chunk);
  callBack(rest, Buffer.byteLength(chunk), data);
  return Buffer.byteLength(chunk);
}

function syncFile({ original }: Call, descriptor: number, ...rest: unknown[]): void {
  if (descriptor === 1 || descriptor === 2) callBack(rest);
  else original(descriptor, ...rest);
}

function callBack(args: readonly unknown[], ...results: unknown[]): void {
  const callback = args.at(-1);
  if (typeof callback === 'function') process.nextTick(callback, null, ...results);
}

function writeTo(call: Call, descriptor: number, chunk: Chunk): void {
  const stream = descriptor === 1 ? process.stdout : process.stderr;
  print(call, descriptor === 1 ? 'info' : 'error', Buffer.from(chunk).toString(), () => stream.write(chunk));
}

/** The output of the scenario is printed. That real I/O follows the event. */
function print({ node, thread }: Call, level: LogLevel, text: string, printReally: () => void): void {
  const { host, process } = thread;
  if (process === undefined) node.afterEvent(printReally);
  for (const line of stripVTControlCharacters(text).split('\n'))
    if (line !== '') process?.logged({ at: host.world.now, node: host.label, ...parseLine(line, level) });
}

/** Reads the level and the message of a structured log line. */
function parseLine(line: string, level: LogLevel): Pick<LogEntry, 'level' | 'fields' | 'text'> {
  const plain = { level, fields: {}, text: line };
  if (!line.startsWith('{"')) return plain;
  try {
    const fields = JSON.parse(line);
    const named = LEVELS.find((name, index) => fields.level === name || fields.level === 10 * (index + 1));
    return { level: named ?? level, fields, text: String(fields.msg ?? fields.message ?? line) };
  } catch {
    return plain;
  }
}
