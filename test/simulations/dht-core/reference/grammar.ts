/** The grammar of everything that the core accepts from callers, peers and disks. */
import { type Failure, type Layout, LEVELS, type Operation } from '@troupe/dht';

// biome-ignore lint/suspicious/noExplicitAny: a rule relies on the rules that precede it.
type Rule = (value: any) => boolean;
type Code = Failure['code'];

export const INVALID = 'TROUPE_DHT_INVALID';
export const UNAVAILABLE = 'TROUPE_DHT_UNAVAILABLE';
export const UNKNOWN = 'TROUPE_DHT_OUTCOME_UNKNOWN';
export const PARTITIONED = 'TROUPE_DHT_PARTITIONED';
export const MEMORY_FULL = 'TROUPE_SERVICE_MEMORY_FULL';
export const WRONG_LEVEL = 'TROUPE_DHT_WRONG_LEVEL';
export const WRONG_RING = 'TROUPE_DHT_WRONG_RING';
const TOO_LARGE = 'TROUPE_DHT_TOO_LARGE';

export const failed = (code: Code): Failure => ({ kind: 'failed', code, message: '' });

function range(min: number, max = Infinity): Rule {
  return (it) => Number.isSafeInteger(it) && it >= min && it <= max;
}
function oneOf(...values: unknown[]): Rule {
  return (it) => values.includes(it);
}
function all(...rules: Rule[]): Rule {
  return (it) => rules.every((rule) => rule(it));
}
function either(...rules: Rule[]): Rule {
  return (it) => rules.some((rule) => rule(it));
}
function list(rule: Rule): Rule {
  return (it) => Array.isArray(it) && it.every(rule);
}
function tuple(...rules: Rule[]): Rule {
  return (it) => Array.isArray(it) && rules.every((rule, i) => rule(it[i]));
}
function fields(rules: Record<string, Rule>): Rule {
  const entries = Object.entries(rules);
  return (it) => typeof it === 'object' && it !== null && entries.every(([name, rule]) => rule(it[name]));
}
/** Fields that are lists of one length. */
function parallel(rules: Record<string, Rule>): Rule {
  const entries = Object.entries(rules);
  return (it) =>
    entries.every(([name, rule]) => list(rule)(it[name])) &&
    new Set(entries.map(([name]) => it[name].length)).size === 1;
}
function byKind(rules: Record<string, Rule>): Rule {
  return (it) => text(it?.kind) && rules[it.kind]?.(it) === true;
}
function sortedBy(field: string | number, rule: Rule): Rule {
  return all(list(rule), (it: Record<string, string>[]) => {
    const names = it.map((item) => item[field] as string);
    return names.length > 0 && names.slice(1).every((each, i) => (names[i] as string) < each);
  });
}
const nullable = (rule: Rule): Rule => either(oneOf(null), rule);
const optional = (rule: Rule): Rule => either(oneOf(undefined), rule);

export const count: Rule = range(0);
const anything: Rule = () => true;
const text: Rule = (it) => typeof it === 'string';
const name: Rule = (it) => text(it) && it !== '';
const value: Rule = (it) => text(it) || it instanceof Uint8Array;
const weight: Rule = (it) => typeof it === 'number' && it > 0 && it <= 100;
const cursor = tuple(count, nullable(text));
const dot = tuple(text, range(1, 2 ** 48));
const context = optional(nullable(list(dot)));
const members = sortedBy('id', fields({ id: name, weight, zone: nullable(name), incarnation: count, since: count }));

const ENTRIES = {
  'last-writer': all(tuple(count, count, nullable(value)), (it) => it.length === (count(it[3]) ? 4 : 3)),
  siblings: sortedBy(
    0,
    all(dot, (it) => list(value)(it[2]) && it[2].length <= it[1]),
  ),
};

export const validMember: Rule = fields({ id: name, weight: optional(weight), zone: optional(nullable(name)) });

export const validLayout: Rule = fields({
  store: name,
  n: range(1, 16),
  partitions: range(1, 4_096),
  leaves: range(1, 256),
  points: range(1, 1_024),
  conflicts: oneOf('last-writer', 'siblings'),
  strongPrefixes: list(text),
});

export const validRing: Rule = fields({
  layout: validLayout,
  epoch: range(1),
  transitions: count,
  members,
  next: nullable(members),
  lost: list(text),
});

export const validRecord: Rule = all(
  tuple(
    range(1, 2),
    nullable(fields({ self: text, incarnation: count, ring: validRing, generation: count, clock: count })),
  ),
  parallel({ 2: text, 3: nullable(either(...Object.values(ENTRIES))) }),
);

export const validSnapshot: Rule = all(
  tuple(oneOf(1), nullable(validRing), list(text), count, list(tuple(text, value, count))),
  (it) => it.length === 5 || list(tuple(text, nullable(text)))(it[5]),
);

export function messageRule(layout: Layout): Rule {
  const entry = ENTRIES[layout.conflicts];
  const partition = range(0, layout.partitions - 1);
  const rows = parallel({ keys: text, entries: entry });
  const exchanges = byKind({
    write: parallel({ indexes: count, keys: text, entries: entry }),
    written: parallel({ indexes: count }),
    read: all(parallel({ indexes: count, keys: text }), fields({ durable: oneOf(true, false) })),
    values: parallel({ indexes: count, entries: nullable(entry) }),
    handoff: rows,
    'handed-off': anything,
    compare: parallel({ partitions: partition, roots: count }),
    compared: parallel({ partitions: partition }),
    pull: fields({ partition, hashes: list(count), cursor }),
    chunk: all(rows, fields({ cursor: nullable(cursor) })),
    purge: all(rows, fields({ phase: oneOf('collect', 'mark', 'clean', 'remove') })),
    purged: rows,
  });
  const notices = byKind({ ping: anything, transferred: anything, ring: fields({ ring: validRing }) });
  const body = either(notices, all(fields({ id: count }), exchanges));
  return fields({ version: oneOf(1), store: text, epoch: count, generation: count, clock: count, body });
}

const time = range(0, 2 ** 52 + 2 ** 51);

export const validRequest: Rule = byKind({
  batch: fields({ operations: list(anything), token: count, epoch: count }),
  fetch: fields({ epoch: count, keys: list(text), compared: list(text) }),
  reserve: fields({ epoch: count, token: count }),
  store: all(
    fields({ stamp: time, now: time, writer: count, counted: count }),
    parallel({ offsets: range(0, 2 ** 16), keys: anything, values: nullable(value) }),
    either(fields({ options: oneOf(null) }), parallel({ keys: anything, options: fields({}) })),
  ),
  list: fields({ cursor, limit: range(1), prefix: text }),
  scan: fields({ cursor: count, limit: range(1), prefix: optional(nullable(text)) }),
  ring: fields({ ring: validRing }),
  suspect: fields({ members: list(text) }),
  check: anything,
  repair: anything,
  transfer: anything,
  status: anything,
});

const validArguments = byKind({
  get: anything,
  put: fields({ value, context }),
  delete: fields({ context }),
  'compare-and-set': fields({ expected: nullable(either(value, count)), value: nullable(value) }),
});

export const isStrong = ({ strongPrefixes }: Layout, key: string): boolean =>
  strongPrefixes.some((prefix) => key.startsWith(prefix));

/** Returns the code with which a store rejects an operation. */
export function rejectionOf(layout: Layout, operation: Operation): Code | undefined {
  if (!text(operation?.key)) return INVALID;
  const { kind, key, level, n = layout.n, r = 1, w = 1 } = operation;
  if (key.length > 4_096) return TOO_LARGE;
  if (!validArguments(operation)) return INVALID;
  const values = ['value' in operation && operation.value, 'expected' in operation && operation.expected];
  if (values.some((each) => value(each) && (each as string).length > 2 ** 20)) return TOO_LARGE;
  if (!range(1, layout.n)(n) || ![r, w].every(range(1, n)) || !oneOf(undefined, ...LEVELS)(level)) return INVALID;
  const needsStrongKey = level === 'strong' || kind === 'compare-and-set';
  const needsOtherKey = kind !== 'get' && (level ?? 'strong') !== 'strong';
  if (isStrong(layout, key) ? needsOtherKey : needsStrongKey) return WRONG_LEVEL;
  if (kind !== 'put' || operation.ttl === undefined) return undefined;
  const canExpire = layout.conflicts === 'last-writer' && !isStrong(layout, key);
  return canExpire && range(1, 2 ** 48)(operation.ttl) ? undefined : INVALID;
}
