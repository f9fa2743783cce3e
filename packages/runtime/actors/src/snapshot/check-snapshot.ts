/** Validates snapshots, which may come from a file or from another program. */

import { described } from '../diagnostics/option.ts';
import { actorError } from '../errors.ts';
import { isCount, isId } from '../nodes/wire.ts';
import { ActorAddress } from './actor-address.ts';
import { isPiece } from './record-writer.ts';
import type { RecordedSnapshot } from './recorded-snapshot.ts';
import { SYSTEM_SNAPSHOT_VERSION, type SystemSnapshot, WITH_STATE_VERSIONS } from './system-snapshot.ts';

/** A validation failure, with its path relative to the checked value. */
interface Wrong {
  path: string;
  readonly expected: string;
  readonly got: string;
}
/** Allocates nothing for valid values, since a snapshot may have very many. */
type Check = (value: unknown) => Wrong | undefined;

const is =
  (expected: string, holds: (value: unknown) => boolean): Check =>
  (value) =>
    holds(value) ? undefined : { path: '', expected, got: described(value) };
const text = is('a string', (value) => typeof value === 'string');
const flag = is('true or false', (value) => typeof value === 'boolean');
const id = is('an actor id', isId);
const count = is('a non-negative integer', isCount);
const measure = is('a non-negative number', (value) => typeof value === 'number' && value >= 0);
const time = is('a number', (value) => typeof value === 'number' && !Number.isNaN(value));
const period = is('a number above 0', (value) => typeof value === 'number' && value > 0);
const address = is('an ActorAddress', (value) => value instanceof ActorAddress);
const oneOf = (...known: readonly unknown[]): Check => is(known.join(' or '), (value) => known.includes(value));
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined ? undefined : check(value);
const list =
  (check: Check): Check =>
  (value) => {
    if (!Array.isArray(value)) return { path: '', expected: 'a list', got: described(value) };
    for (let at = 0; at < value.length; at++) {
      const wrong = check(value[at]);
      if (wrong !== undefined) return below(`[${at}]`, wrong);
    }
    return undefined;
  };
const fields = (checks: Readonly<Record<string, Check>>): Check => {
  const all = Object.entries(checks);
  return (value) => {
    if (typeof value !== 'object' || value === null) return { path: '', expected: 'an object', got: described(value) };
    for (const [name, check] of all) {
      const wrong = check((value as Record<string, unknown>)[name]);
      if (wrong !== undefined) return below(`.${name}`, wrong);
    }
    return undefined;
  };
};
const below = (step: string, wrong: Wrong): Wrong => {
  wrong.path = step + wrong.path;
  return wrong;
};

const message = fields({
  kind: text,
  sender: optional(address),
  wants: oneOf('nothing', 'an answer', 'a stream'),
  ask: optional(count),
});
const signal = fields({ signal: oneOf('restarted', 'started', 'down', 'exit', 'resume', 'step') });
const definition = fields({ key: text, kinds: list(text), streams: list(count) });
const isSignal = (value: unknown): boolean => typeof value === 'object' && value !== null && 'signal' in value;
const policy = fields({
  restart: oneOf('permanent', 'transient', 'temporary'),
  shutdown: is(
    'a non-negative number, infinity or kill',
    (value) => value === 'infinity' || value === 'kill' || (typeof value === 'number' && value >= 0),
  ),
  significant: flag,
  backoff: fields({ min: measure, max: measure, factor: measure, jitter: measure }),
});
const why = oneOf(
  'it awaits',
  'it did not await',
  'it streams',
  'it stops',
  'it has a storage of its own',
  'its machine has no snapshot',
);
const map =
  (check: Check): Check =>
  (value) => {
    if (!(value instanceof Map)) return { path: '', expected: 'a Map', got: described(value) };
    for (const [key, each] of value) {
      const wrong = check(each);
      if (wrong !== undefined) return below(`.get(${described(key)})`, wrong);
    }
    return undefined;
  };
const anything: Check = () => undefined;
const core = fields({
  isInMemory: flag,
  isLost: flag,
  subscribers: list(address),
  lives: count,
  now: measure,
  refusal: optional(is('an Error', (value) => value instanceof Error)),
  process: optional(
    fields({
      isReady: flag,
      isRestarted: flag,
      situation: fields({
        timers: map(fields({ ticket: count })),
        gate: fields({
          pending: list(anything),
          recurring: map(count),
          held: map(list(fields({}))),
          waiting: count,
          failed: is('a Set', (value) => value instanceof Set),
        }),
        now: measure,
        persists: list(fields({ sequence: count })),
        nextTicket: count,
        nextSequence: count,
      }),
      timers: list(fields({ 0: count, 1: measure })),
      commands: optional(list(fields({}))),
      requests: list(anything),
      nextRequest: count,
      peers: map(address),
    }),
  ),
});
const rule = oneOf('block', 'drop-newest', 'drop-oldest', 'fail', 'coalesce');
const actor = fields({
  node: text,
  id,
  name: optional(text),
  definition: text,
  parent: optional(address),
  version: optional(is('a positive integer', (value) => isCount(value) && value > 0)),
  hasFailed: flag,
  behaviours: list(text),
  signals: list(signal),
  mailbox: list(message),
  stash: list(message),
  timers: list(fields({ name: text, left: measure, period: optional(period), kind: text })),
  links: list(address),
  monitors: list(address),
  offers: list(text),
  topics: list(fields({ topic: text, kind: text })),
  watches: list(fields({ key: text, kind: text })),
  policy,
  overflow: optional(fields({ capacity: count, rules: list(rule) })),
  suspended: optional(why),
  serving: optional((value) => (isSignal(value) ? signal : message)(value)),
  asks: list(fields({ ask: count, target: address, kind: text, left: optional(measure) })),
  core: optional(core),
});
const ranks = optional(list(count));
const details = fields({
  node: text,
  id,
  start: optional(fields({ 0: count, 1: count })),
  offers: ranks,
  topics: ranks,
  monitors: ranks,
  watches: ranks,
  notices: ranks,
  timers: optional(list(fields({ name: text, due: time, rank: count, queued: list(count) }))),
  timerSerial: optional(count),
  overflow: optional(rule),
});
const order = fields({ children: list(count), offers: list(fields({ key: text, actors: list(count) })) });
const addressed = fields({ to: address });
const control = fields({ op: text, message: fields({}) });
const cancellation = fields({ ask: count });
const answer = fields({
  type: oneOf('answer', 'failure'),
  from: address,
  to: optional(address),
  kind: text,
  ask: count,
});
const inFlight: Check = (value) => {
  const { type } = (value ?? {}) as { readonly type?: unknown };
  if (type === 'message') return addressed(value) ?? message(value);
  if (type === 'control') return control(value);
  return type === 'cancellation' ? cancellation(value) : answer(value);
};
const prefixes = fields({ node: text, named: text, unnamed: text, renamed: optional(map(text)) });
const head = { id: text, takenAt: measure, identityPrefixes: optional(list(prefixes)) };
const named = { name: text, process: optional(text), lastId: count };
const piece = is('records', (value) => isPiece((value ?? {}) as { bytes: unknown; ends: unknown }));
const recorded = fields({
  ...head,
  names: list(text),
  root: count,
  policy,
  nodes: list(fields({ ...named, definitions: list(definition), pieces: list(piece), order: optional(order) })),
});
const snapshot = fields({
  ...head,
  nodes: list(fields(named)),
  definitions: list(definition),
  actors: list(actor),
  channels: list(fields({ from: text, to: text, lane: oneOf('messages', 'answers'), messages: list(inFlight) })),
  suspended: list(fields({ actor: text, node: text, id, why })),
  details: optional(list(details)),
});

/** Validates the encoded form of a snapshot, without decoding its records. @throws TROUPE_SNAPSHOT_INVALID */
export function mustBeRecorded(value: unknown): RecordedSnapshot {
  mustBeOne(value, [SYSTEM_SNAPSHOT_VERSION, WITH_STATE_VERSIONS]);
  must('snapshot', recorded, value);
  return value as RecordedSnapshot;
}

/** Validates a snapshot, including all its actors and messages. @throws TROUPE_SNAPSHOT_INVALID */
export function mustBeSnapshot(value: unknown): SystemSnapshot {
  mustBeOne(value, [SYSTEM_SNAPSHOT_VERSION]);
  must('snapshot', snapshot, value);
  const { nodes, definitions, actors } = value as SystemSnapshot;
  const names = new Set<string>();
  const kindsOf = new Map(definitions.map(({ key, kinds }) => [key, new Set(kinds)]));
  const ids = new Set<string>();
  const processes = new Map(nodes.map((node) => [node.name, node.process]));
  for (const [at, { node, id: number, name, definition, ...actor }] of actors.entries()) {
    const path = `snapshot.actors[${at}]`;
    if (!processes.has(node))
      throw invalid(`${path}.node`, `one of ${[...processes.keys()].join(', ')}`, described(node));
    const kinds = kindsOf.get(definition);
    if (kinds === undefined) throw invalid(`${path}.definition`, 'one of snapshot.definitions', described(definition));
    const { mailbox, stash, timers, topics, watches } = actor;
    for (const { kind } of [...mailbox, ...stash, ...timers, ...topics, ...watches])
      if (!kinds.has(kind)) throw invalid(`the kinds in ${path}`, `handlers of ${definition}`, described(kind));
    if (ids.has(`${node}/${number}`)) throw invalid(`${path}.id`, 'a unique id', String(number));
    ids.add(`${node}/${number}`);
    if (name === undefined) continue;
    const scoped = `${processes.get(node)}\n${name}`;
    if (names.has(scoped)) throw invalid(`${path}.name`, 'a unique name', described(name));
    names.add(scoped);
  }
  return value as SystemSnapshot;
}

/** Validates an actor that a node recorded. @throws TROUPE_SNAPSHOT_INVALID */
export const checkActor = (value: unknown, path: string): void => must(path, actor, value);
export const checkInFlight = (value: unknown, path: string): void => must(path, inFlight, value);

function mustBeOne(value: unknown, versions: readonly unknown[]): void {
  const { kind, version } = (value ?? {}) as { readonly kind?: unknown; readonly version?: unknown };
  if (kind !== 'system-snapshot')
    throw invalid('the snapshot', 'a result of system.snapshot() or decodeSnapshot', described(value));
  if (!versions.includes(version))
    throw invalid(
      'the version of the snapshot',
      `${versions.join(' or ')}, which this version of Troupe writes`,
      described(version),
    );
}

function must(path: string, check: Check, value: unknown): void {
  const wrong = check(value);
  if (wrong !== undefined) throw invalid(path + wrong.path, wrong.expected, wrong.got);
}

export function invalid(path: string, expected: string, got: string, cause?: unknown): Error {
  return actorError(
    'TROUPE_SNAPSHOT_INVALID',
    `Expected ${path} to be ${expected}, got ${got}. Nothing was restored.`,
    { path },
    cause,
  );
}
