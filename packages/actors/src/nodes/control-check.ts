/**
 * Validates control messages and their replies before use. They come from another node, and invalid data would
 * otherwise end up in this node's tables or cause errors later.
 */

import { isRef } from '../ref.ts';
import { isAbortReason, isShortText } from '../snapshot/snapshot-control.ts';
import type { ControlMessage } from './control.ts';
import { isAddress, isCount, isId, NO_ACTOR } from './wire.ts';

/** `from` is the sending node. */
type Check = (value: unknown, from: number) => boolean;
type Fields = readonly (readonly [field: string, check: Check])[];

const text: Check = (value) => typeof value === 'string';
const flag: Check = (value) => typeof value === 'boolean';
const object: Check = (value) => typeof value === 'object' && value !== null;
const measure: Check = (value) => typeof value === 'number' && value >= 0;
const pair: Check = (value) => Array.isArray(value) && value.length === 2 && value.every(isCount);
const anything: Check = () => true;
/** A ref to an actor on the sending node. A node cannot speak for the actors of another. */
const ownRef: Check = (value, from) => isRef(value) && value.nodeIndex === from;
const oneOf = (...values: readonly unknown[]): Check => {
  const known = new Set(values);
  return (value) => known.has(value);
};
const optional =
  (check: Check): Check =>
  (value, from) =>
    value === undefined || check(value, from);
const either =
  (a: Check, b: Check): Check =>
  (value, from) =>
    a(value, from) || b(value, from);
const listOf =
  (check: Check): Check =>
  (value, from) =>
    Array.isArray(value) && value.every((item) => check(item, from));
const record =
  (fields: Fields): Check =>
  (value, from) =>
    object(value, from) && firstWrong(value as Readonly<Record<string, unknown>>, fields, from) === undefined;

const reason = record([['kind', oneOf('normal', 'shutdown', 'error', 'killed')]]);
const backoff = record([
  ['min', measure],
  ['max', measure],
  ['factor', measure],
  ['jitter', measure],
]);
const policy = record([
  ['restart', oneOf('permanent', 'transient', 'temporary')],
  ['shutdown', either(measure, oneOf('infinity', 'kill'))],
  ['significant', flag],
  ['backoff', backoff],
]);
const work: Fields = [
  ['bytes', (value) => value instanceof Uint8Array],
  ['moved', listOf((value) => value instanceof ArrayBuffer)],
];

/** The events that a worker node may report to the main node. Node events come only from the main node. */
const EVENTS: ReadonlyMap<unknown, Fields> = new Map([
  ['failed', [['in', text]] as const],
  ['restarted', [['reason', reason]] as const],
  [
    'auto-shutdown',
    [
      ['child', isRef],
      ['reason', reason],
    ] as const,
  ],
  ['revoked', []],
  [
    'slow',
    [
      ['milliseconds', measure],
      ['messages', isCount],
    ] as const,
  ],
  ['deadlock', []],
]);
const event: Check = (value, from) => {
  if (!object(value, from)) return false;
  const { type } = value as { readonly type?: unknown };
  const fields = EVENTS.get(type);
  const subject: Fields = type === 'deadlock' ? [['path', listOf(text)]] : [['actor', isRef]];
  return fields !== undefined && record([...subject, ...fields])(value, from);
};

const target = [['id', isId]] as const;
const order = [...target, ['reason', reason]] as const;
/** Slow operations must be sent as requests, because only requests are counted against a limit. */
const asked = [['request', isCount]] as const;
const named = [['name', text]] as const;
const offer = [
  ['key', text],
  ['ref', ownRef],
] as const;
const offers = record([
  ['version', isCount],
  ['refs', listOf(isRef)],
]);
const watcher = either(isId, (value) => value === NO_ACTOR);
const watch = [['watcher', watcher], ...target] as const;
const stream = [['stream', isCount]] as const;
const snapshot = [['id', isShortText]] as const;
const definition = record([
  ['key', text],
  ['kinds', listOf(text)],
  ['streams', listOf(isCount)],
]);
const head = record([
  ['id', isId],
  ['key', text],
  ['name', optional(text)],
  ['parent', pair],
  ['policy', policy],
  ['behaviours', listOf(text)],
]);
const link = [['from', ownRef], ...target] as const;

/** The validated fields of each message. Other fields may have any value. */
const FIELDS: { readonly [Op in ControlMessage['op']]: Fields } = {
  spawn: [
    ...asked,
    ['parent', isId],
    ['key', text],
    ['url', text],
    ['name', optional(text)],
    ['mailbox', optional(object)],
    ['policy', policy],
    ['offer', optional(text)],
    // 0 means a new actor.
    ['id', either(isId, (value) => value === 0)],
    ['reason', optional(reason)],
  ],
  'child-ended': order,
  'child-gone': order,
  'child-halt': [...asked, ...order],
  'child-revive': [...asked, ...order],
  'child-discard': [...asked, ...order],
  'child-forgo': target,
  stop: [...asked, ...target],
  link,
  unlink: link,
  exit: [['from', ownRef], ...order],
  monitor: watch,
  demonitor: watch,
  down: [
    ['watcher', watcher],
    ['ref', ownRef],
    ['reason', reason],
  ],
  'ask-cancel': [['correlation', isCount]],
  'describe-wait': target,
  'name-claim': [...asked, ...named, ['supervisor', isCount]],
  'name-release': [...named, ['claim', isCount]],
  'name-find': [...named, ['orAwaited', optional(flag)]],
  'name-awaited': [...named, ['ref', isRef], ['isAwaited', flag]],
  'name-forgo': [...named, ['ref', isRef]],
  'name-bind': [...named, ['ref', ownRef], ['claim', isCount]],
  offer,
  withdraw: offer,
  'find-offers': [['key', text]],
  'watch-offers': [['key', text]],
  'unwatch-offers': [['key', text]],
  offers: [
    ['key', text],
    ['offers', offers],
  ],
  publish: [['topic', text]],
  compute: [...asked, ['id', isCount], ['url', text], ['name', text], ...work],
  'compute-cancel': [['id', isCount]],
  recovered: [],
  'answer-me': [],
  'end-now': asked,
  // `DeadLetterList` validates each letter, so that an invalid one does not discard the others.
  'dead-letters': [['letters', Array.isArray]],
  event: [['event', event]],
  room: [...asked, ...target, ['wait', isCount]],
  'room-over': [['wait', isCount]],
  probe: [
    ['initiator', isCount],
    ['node', isCount],
    ['look', isCount],
    ['id', isCount],
    ['correlation', isCount],
    ['path', listOf(text)],
    ['hops', isCount],
    ['blocked', optional(isAddress)],
    ['way', optional(pair)],
  ],
  'let-go': target,
  'let-through': [['from', isCount]],
  'stream-item': stream,
  'stream-end': stream,
  'stream-credit': [...stream, ['credit', isCount]],
  'stream-cancel': stream,
  'snapshot-marker': [
    ...snapshot,
    ['initiator', isCount],
    ['nodes', listOf(isCount)],
    ['bytesMax', isCount],
    ['onlyIdle', flag],
    ['atOnce', flag],
  ],
  'snapshot-part': [...snapshot, ['definitions', listOf(definition)], ['piece', object]],
  'snapshot-done': [...snapshot, ['pieces', isCount], ['lastId', isCount], ['root', isCount]],
  'snapshot-refused': [...snapshot, ['why', isAbortReason], ['of', isShortText]],
  'snapshot-over': snapshot,
  'restore-part': [
    ['definitions', listOf(definition)],
    ['own', listOf(text)],
    ['heads', listOf(head)],
    ['piece', optional(object)],
  ],
  'restore-create': [['lastId', isCount]],
  'restore-begin': [],
  'restore-over': [],
};

/** Validates the parts of each reply that callers use. */
const ANSWERS: { readonly [Op in ControlMessage['op']]?: Check } = {
  spawn: isId,
  'name-claim': isCount,
  'name-find': optional(isRef),
  'find-offers': listOf(isRef),
  'watch-offers': offers,
  'describe-wait': optional(
    record([
      ['text', text],
      ['data', object],
    ]),
  ),
  compute: record(work),
};

/** Returns the name of the first invalid field, `op` for an unknown message, or undefined if the message is valid. */
export function wrongField(message: Readonly<Record<string, unknown>>, from: number): string | undefined {
  const { op, request } = message;
  if (typeof op !== 'string' || !Object.hasOwn(FIELDS, op)) return 'op';
  if (request !== undefined && !isCount(request)) return 'request';
  return firstWrong(message, FIELDS[op as ControlMessage['op']], from);
}

export function isAnswerTo(op: ControlMessage['op'], value: unknown, from: number): boolean {
  return (ANSWERS[op] ?? anything)(value, from);
}

function firstWrong(value: Readonly<Record<string, unknown>>, fields: Fields, from: number): string | undefined {
  for (const [field, check] of fields) if (!check(value[field], from)) return field;
  return undefined;
}

/** The most callers accepted in an ask's chain. The farthest are dropped. */
const CHAIN_MAX = 1_024;

/** Validates the chain of callers sent with an ask. Returns an empty chain if it is malformed. */
export function chainFrom(extra: unknown): readonly (readonly [node: number, id: number])[] {
  if (!Array.isArray(extra)) return [];
  const chain = extra.length > CHAIN_MAX ? extra.slice(0, CHAIN_MAX) : extra;
  return chain.every(isAddress) ? chain : [];
}
