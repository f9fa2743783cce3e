/** The APIs of Node.js whose results depend on real time, real randomness or the machine's load. */
import crypto from 'node:crypto';
import { constants } from 'node:fs';
import type { GuardCode } from './guards.ts';
import { changesFile, createsFile, QUERIES, sqlite, statementChangesFile } from './sqlite.ts';

/** Returns whether a call with these arguments and this receiver is nondeterministic. */
export type Condition = (args: readonly unknown[], self?: unknown) => boolean;

/** `holder` returns `undefined` if this version of Node.js does not have the API. */
type GuardedFunctions = readonly [
  where: string,
  holder: () => object | undefined,
  code: GuardCode,
  names: readonly string[],
  condition?: Condition,
];

/** Returns a built-in module's CommonJS exports. Changes to them reach `import` after `syncBuiltinESMExports`. */
const builtin = (name: string) => (): object | undefined => process.getBuiltinModule(name);

export const hasNoDate: Condition = ([date]) => date === undefined;
const hasNoLastModified: Condition = ([, , options]) =>
  (options as { lastModified?: number })?.lastModified === undefined;

/** ECDSA, DSA and RSA-PSS signatures contain random values. Ed25519, Ed448 and RSA PKCS #1 signatures do not. */
function signsRandomly(given: unknown): boolean {
  const { key = given, padding } = (given ?? {}) as { key?: unknown; padding?: number };
  const { asymmetricKeyType: type } = key instanceof crypto.KeyObject ? key : crypto.createPrivateKey(given as string);
  if (type === 'rsa') return padding === crypto.constants.RSA_PKCS1_PSS_PADDING;
  return type !== 'ed25519' && type !== 'ed448';
}

export const TIME = 'TROUPE_SIM_TIME';
const TIMER = 'TROUPE_SIM_TIMER';
const RANDOM = 'TROUPE_SIM_RANDOM';
export const TIMERS = ['setTimeout', 'setInterval', 'setImmediate'];

export const GUARDED_FUNCTIONS: readonly GuardedFunctions[] = [
  ['Date', () => Date, TIME, ['now']],
  ['Intl.DateTimeFormat', () => Intl.DateTimeFormat.prototype, TIME, ['formatToParts'], hasNoDate],
  [
    'Temporal.Now',
    () => globalThis.Temporal?.Now,
    TIME,
    ['instant', 'plainDateISO', 'plainDateTimeISO', 'plainTimeISO', 'zonedDateTimeISO'],
  ],
  ['performance', () => performance, TIME, ['now', 'mark', 'measure', 'eventLoopUtilization', 'timerify', 'toJSON']],
  [
    'perf_hooks',
    builtin('node:perf_hooks'),
    TIME,
    ['PerformanceMark', 'createHistogram', 'eventLoopUtilization', 'monitorEventLoopDelay', 'timerify'],
  ],
  ['', () => globalThis, TIME, ['PerformanceMark']],
  ['', () => globalThis, TIME, ['File'], hasNoLastModified],
  ['buffer', builtin('node:buffer'), TIME, ['File'], hasNoLastModified],
  ['process', () => process, TIME, ['hrtime', 'uptime', 'cpuUsage', 'threadCpuUsage', 'resourceUsage']],
  ['os', builtin('node:os'), TIME, ['uptime', 'loadavg', 'cpus']],

  ['AbortSignal', () => AbortSignal, TIMER, ['timeout']],
  ['Atomics', () => Atomics, TIMER, ['wait', 'waitAsync']],
  ['', () => globalThis, TIMER, TIMERS],
  ['timers', builtin('node:timers'), TIMER, TIMERS],
  ['timers/promises', builtin('node:timers/promises'), TIMER, TIMERS],
  ['scheduler', () => process.getBuiltinModule('node:timers/promises').scheduler, TIMER, ['wait', 'yield']],

  ['', () => globalThis, 'TROUPE_SIM_NETWORK', ['fetch']],
  ['worker_threads', builtin('node:worker_threads'), 'TROUPE_SIM_ESCAPE', ['Worker']],

  ['Math', () => Math, RANDOM, ['random']],
  ['URL', () => URL, RANDOM, ['createObjectURL']],
  ['process', () => process, RANDOM, ['memoryUsage', 'availableMemory']],
  ['os', builtin('node:os'), RANDOM, ['freemem']],
  ['crypto', () => globalThis.crypto, RANDOM, ['getRandomValues', 'randomUUID']],
  ['crypto.subtle', () => globalThis.crypto.subtle, RANDOM, ['generateKey']],
  // Matching by name also covers the functions that later versions of Node.js add.
  [
    'crypto',
    () => crypto,
    RANDOM,
    Object.getOwnPropertyNames(crypto).filter((name) => /random|^generate|^p?rng$/i.test(name)),
  ],
  ['crypto', () => crypto, RANDOM, ['encapsulate', 'publicEncrypt']],
  ['crypto', () => crypto, RANDOM, ['createDiffieHellman'], ([prime]) => typeof prime === 'number'],
  ['crypto', () => crypto, RANDOM, ['sign'], ([, , key]) => signsRandomly(key)],
  ['Sign', () => crypto.Sign.prototype, RANDOM, ['sign'], ([key]) => signsRandomly(key)],
  ['ECDH', () => crypto.ECDH.prototype, RANDOM, ['generateKeys']],
  ['DiffieHellman', () => crypto.DiffieHellman.prototype, RANDOM, ['generateKeys']],
  ['DiffieHellmanGroup', () => crypto.DiffieHellmanGroup.prototype, RANDOM, ['generateKeys']],
];

const NETWORK = 'TROUPE_SIM_NETWORK';
const ESCAPE = 'TROUPE_SIM_ESCAPE';
export const FILE_CHANGES = [
  ...'appendFile copyFile cp link mkdir mkdtemp mkdtempDisposable rename rm rmdir symlink truncate unlink'.split(' '),
  ...'writeFile chmod chown lchmod lchown lutimes utimes'.split(' '),
];
const FILE_READS = 'access open opendir readdir readFile realpath stat'.split(' ');
const WRITE_FLAGS = constants.O_WRONLY | constants.O_RDWR | constants.O_CREAT | constants.O_TRUNC;

const FORMATS =
  'BrotliCompress BrotliDecompress Deflate DeflateRaw Gunzip Gzip Inflate InflateRaw Unzip ZstdCompress ZstdDecompress'.split(
    ' ',
  );
const RECORD_TYPES = ['', ...'4 6 Any Caa Cname Mx Naptr Ns Ptr Soa Srv Tlsa Txt'.split(' ')];
const DNS_QUERIES = ['lookup', 'lookupService', 'reverse', ...RECORD_TYPES.map((type) => `resolve${type}`)];

/** Functions that compute on the thread pool. */
export const POOLED = {
  crypto: ['argon2', 'checkPrime', 'hkdf', 'pbkdf2', 'scrypt'],
  subtle: ['decrypt', 'deriveBits', 'deriveKey', 'digest', 'encrypt', 'sign', 'unwrapKey', 'verify', 'wrapKey'],
  zlib: FORMATS.flatMap((format) => [`create${format}`, format.replace(/^./, (first) => first.toLowerCase())]),
};

export const opensForWriting: Condition = ([, flags]) =>
  typeof flags === 'number' ? (flags & WRITE_FLAGS) !== 0 : typeof flags === 'string' && /[wa+]/.test(flags);

/** Returns whether a guarded call can change real data. It is rejected even in code that has left virtual time. */
export function changesData(name: string, args: readonly unknown[]): boolean {
  const [holder = '', method = ''] = name.replace(/Sync$/, '').split('.');
  if (!holder.startsWith('fs')) return /^(child_process|sqlite|DatabaseSync|StatementSync|SQLTagStore)$/.test(holder);
  return method === 'open' ? opensForWriting(args) : [...FILE_CHANGES, 'createWriteStream'].includes(method);
}

const databasePrototype = (): object | undefined => sqlite()?.DatabaseSync.prototype;

/**
 * Sockets, name lookups, the thread pool, child processes and files. They are guarded in simulations of processes, whose
 * code would otherwise reach real servers and real data. Synchronous reads stay allowed, for configuration files.
 */
export const GUARDED_IO: readonly GuardedFunctions[] = [
  ['net.Socket', () => process.getBuiltinModule('node:net').Socket.prototype, NETWORK, ['connect']],
  ['net.Server', () => process.getBuiltinModule('node:net').Server.prototype, NETWORK, ['listen']],
  ['tls', builtin('node:tls'), NETWORK, ['connect']],
  ['dns', builtin('node:dns'), NETWORK, DNS_QUERIES],
  ['dns/promises', builtin('node:dns/promises'), NETWORK, DNS_QUERIES],
  ['dns.Resolver', () => process.getBuiltinModule('node:dns').Resolver.prototype, NETWORK, DNS_QUERIES],
  ['dns.Resolver', () => process.getBuiltinModule('node:dns/promises').Resolver.prototype, NETWORK, DNS_QUERIES],
  ['crypto', () => crypto, ESCAPE, POOLED.crypto],
  ['crypto.subtle', () => globalThis.crypto.subtle, ESCAPE, POOLED.subtle],
  ['zlib', builtin('node:zlib'), ESCAPE, POOLED.zlib],
  [
    'WebAssembly',
    () => Reflect.get(globalThis, 'WebAssembly'),
    ESCAPE,
    ['compile', 'compileStreaming', 'instantiate', 'instantiateStreaming'],
  ],
  ['dgram.Socket', () => process.getBuiltinModule('node:dgram').Socket.prototype, NETWORK, ['bind', 'connect', 'send']],
  ['dgram', builtin('node:dgram'), NETWORK, ['createSocket']],
  [
    'child_process',
    builtin('node:child_process'),
    ESCAPE,
    ['exec', 'execFile', 'execFileSync', 'execSync', 'fork', 'spawn', 'spawnSync'],
  ],
  ['process', () => process, ESCAPE, ['kill']],
  [
    'fs/promises',
    builtin('node:fs/promises'),
    ESCAPE,
    [...FILE_CHANGES, ...FILE_READS, 'glob', 'lstat', 'readlink', 'statfs', 'watch'],
  ],
  [
    'fs',
    builtin('node:fs'),
    ESCAPE,
    [...FILE_CHANGES, ...FILE_CHANGES.map((name) => `${name}Sync`), ...FILE_READS, 'createWriteStream'],
  ],
  ['fs', builtin('node:fs'), ESCAPE, ['openSync'], opensForWriting],
  // `syncBuiltinESMExports` skips this module, so these two guards reach only later imports, as in a simulation worker.
  ['sqlite', sqlite, ESCAPE, ['DatabaseSync'], createsFile],
  ['sqlite', sqlite, ESCAPE, ['backup']],
  ['DatabaseSync', databasePrototype, ESCAPE, ['applyChangeset', 'exec', 'prepare'], changesFile],
  ['DatabaseSync', databasePrototype, ESCAPE, ['open'], statementChangesFile],
  ['StatementSync', () => sqlite()?.StatementSync.prototype, ESCAPE, QUERIES, statementChangesFile],
];

/** Properties that expose the real clock. */
export const GUARDED_GETTERS: readonly (readonly [where: string, holder: () => object, names: readonly string[]])[] = [
  ['event', () => Event.prototype, ['timeStamp']],
  ['performance', () => Object.getPrototypeOf(performance), ['timeOrigin']],
  ['performance.nodeTiming', () => performance.nodeTiming, Object.getOwnPropertyNames(performance.nodeTiming ?? {})],
];
