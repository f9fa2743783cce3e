/** An actor that calls the APIs that simulations forbid. */
import * as nodeCrypto from 'node:crypto';
import { randomBytes, randomInt } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { loadavg } from 'node:os';
import { scheduler, setTimeout as wait } from 'node:timers/promises';
import { defineActor } from '@troupe/actors';

// Capture the functions at load time, as libraries do.
const { random } = Math;
const { now } = Date;
const { randomFillSync } = createRequire(import.meta.url)('node:crypto') as typeof import('node:crypto');

const formatter = new Intl.DateTimeFormat('en');
const ecdsa = nodeCrypto.generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
const ed25519 = nodeCrypto.generateKeyPairSync('ed25519').privateKey;

const ACTS = {
  'DateTimeFormat#format': () => formatter.format(),
  'DateTimeFormat#formatToParts': () => formatter.formatToParts(),
  'a date formatter with a date': () => [formatter.format(0), formatter.formatToParts(0)],
  'date.constructor': () => new (new Date(0).constructor as DateConstructor)(),
  'event.timeStamp': () => new Event('now').timeStamp,
  'an abort signal': () => new AbortController().abort(),
  'performance.timeOrigin': () => performance.timeOrigin,
  'nodeTiming.duration': () => performance.nodeTiming.duration,
  'process.cpuUsage': () => process.cpuUsage(),
  'process.memoryUsage.rss': () => process.memoryUsage.rss(),
  'os.loadavg': () => loadavg(),
  'new File()': () => new File([], 'a'),
  'a file with a date': () => new File([], 'a', { lastModified: 0 }),
  'Atomics.wait': () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1),
  randomUUIDv7: () => (nodeCrypto as unknown as { randomUUIDv7(): string }).randomUUIDv7(),
  'ECDH#generateKeys': () => nodeCrypto.createECDH('prime256v1').generateKeys(),
  'an ECDSA signature': () => nodeCrypto.sign('sha256', new Uint8Array(1), ecdsa),
  'an Ed25519 signature': () => nodeCrypto.sign(null, new Uint8Array(1), ed25519),
  'Date.now': () => Date.now(),
  'new Date()': () => new Date(),
  'performance.now': () => performance.now(),
  'performance.mark': () => performance.mark('m'),
  'process.hrtime': () => process.hrtime.bigint(),
  'Math.random': () => Math.random(),
  setTimeout: () => setTimeout(() => {}, 1),
  setInterval: () => setInterval(() => {}, 1),
  setImmediate: () => setImmediate(() => {}),
  'timers/promises': () => wait(1),
  'scheduler.wait': () => scheduler.wait(1),
  'scheduler.yield': () => scheduler.yield(),
  'AbortSignal.timeout': () => AbortSignal.timeout(1),
  fetch: () => fetch('http://localhost'),
  'crypto.randomUUID': () => crypto.randomUUID(),
  'crypto.getRandomValues': () => crypto.getRandomValues(new Uint8Array(1)),
  randomBytes: () => randomBytes(1),
  randomInt: () => randomInt(2),
  'Math.random, kept': () => random(),
  'Date.now, kept': () => now(),
  'randomFillSync, kept': () => randomFillSync(new Uint8Array(1)),
  'a date of its own': () => new Date(0).getTime(),
  microtask: () => new Promise<void>((resolve) => queueMicrotask(resolve)),
  tick: () => new Promise<void>((resolve) => process.nextTick(resolve)),
  file: () => readFile(new URL(import.meta.url)).then(() => {}),
} as const;

export type Act = keyof typeof ACTS;

export const Offender = defineActor(import.meta, 'offender', {
  init: () => ({}),
  on: {
    async act(_state, what: Act) {
      await ACTS[what]();
    },
    reject: () => {
      void Promise.reject(new Error('nobody handles it'));
    },
    loop: () => {
      for (;;);
    },
  },
});
