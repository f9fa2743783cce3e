/**
 * Troupe's own history format: a header line, then one JSON object per line for each event.
 *
 *     {"format":"troupe-history","version":1}
 *     {"type":"invoke","process":"c1","input":{"f":"write","value":1}}
 *     {"type":"ok","process":"c1","output":null}
 *
 * `type` is invoke, ok, fail or info. `process` is an integer or a string. `input` and `output` are any JSON that the
 * model accepts, and `output` is omitted if it is unknown. The fields `time`, `error` and `note` are allowed and
 * ignored. Other fields are rejected, because a misspelled `output` would silently be treated as unknown.
 *
 * The same events may be one JSON array instead, as from `JSON.stringify(recorder.events)`. Its header is optional.
 */
import { TroupeError } from '@troupe/protocol';
import { isRecord } from '../models/call.ts';
import { toJson } from '../show/json.ts';
import type { History, HistoryEvent } from './history.ts';
import { type EventText, jsonObjects } from './json-objects.ts';
import { LINE_END, malformed, recordLine } from './malformed.ts';
import { HistoryRecorder } from './recorder.ts';

/** The version of the JSON Lines format that `writeHistory` writes and `readJsonl` reads. */
export const HISTORY_VERSION = 1;

const FORMAT = 'troupe-history';
const HEADER = JSON.stringify({ format: FORMAT, version: HISTORY_VERSION });
const TYPES = ['invoke', 'ok', 'fail', 'info'];
/** Integers with fewer than 16 digits are always exact as a `number`. */
const LONG = /\d{16}/;
const IGNORED_FIELDS = ['time', 'error', 'note'];

/**
 * Serializes events in Troupe's JSON Lines history format.
 *
 * @throws TROUPE_HISTORY_MALFORMED if an input or output would not survive a JSON round trip.
 * @example
 * await writeFile('history.jsonl', writeHistory(recorder.events));
 */
export function writeHistory(events: Iterable<HistoryEvent>): string {
  const lines = [HEADER];
  for (const event of events) {
    const part = event.type === 'invoke' ? event.input : event.type === 'ok' ? event.output : undefined;
    assertJson(part, lines.length + 1);
    lines.push(JSON.stringify(event));
  }
  return `${lines.join('\n')}\n`;
}

/**
 * Parses a history in Troupe's JSON Lines format, as written by `writeHistory`, or the same events as one JSON array.
 *
 * @throws TROUPE_HISTORY_MALFORMED with the line number in `data.line`.
 */
export function readJsonl(text: string): History {
  const isArray = text.trimStart().startsWith('[');
  const recorder = new HistoryRecorder();
  let isFirst = true;
  for (const { content, line } of isArray ? jsonObjects(text) : nonBlankLines(text)) {
    const value = parseJsonObject(content, line);
    if (isFirst && (!isArray || 'format' in value)) readHeader(value, content, line);
    else recordLine(recorder, readEvent(value, content, line), line);
    isFirst = false;
  }
  if (isFirst && !isArray) throw malformed(1, `the header ${HEADER}`, 'an empty file');
  return recorder.history();
}

function* nonBlankLines(text: string): Generator<EventText> {
  for (const [index, content] of text.split(LINE_END).entries())
    if (content.trim() !== '') yield { content, line: index + 1 };
}

type Fields = Readonly<Record<string, unknown>>;

/** Parses a JSON object and keeps its large integers exact. @throws TROUPE_HISTORY_MALFORMED */
export function parseJsonObject(content: string, line: number): Fields {
  let value: unknown;
  try {
    value = LONG.test(content) ? JSON.parse(content, exactly) : JSON.parse(content);
  } catch (cause) {
    throw malformed(line, 'a JSON object', content, cause);
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw malformed(line, 'a JSON object', content);
  return value as Fields;
}

/** A JSON reviver that reads large integers as bigints. As numbers, two distinct 64-bit values could compare equal. */
function exactly(_key: string, value: unknown, { source = '' }: { readonly source?: string } = {}): unknown {
  const isExact = typeof value !== 'number' || Number.isSafeInteger(value) || String(value) === source;
  return isExact || !/^-?\d+$/.test(source) ? value : BigInt(source);
}

function readHeader({ format, version }: Fields, content: string, line: number): void {
  if (format !== FORMAT) throw malformed(line, `the header ${HEADER}`, content);
  if (version !== HISTORY_VERSION)
    throw malformed(line, `version ${HISTORY_VERSION} of the format`, `version ${toJson(version)}`);
}

function readEvent(fields: Fields, content: string, line: number): HistoryEvent {
  const { type, process } = fields;
  if (typeof type !== 'string' || !TYPES.includes(type))
    throw malformed(line, `type to be one of ${TYPES.join(', ')}`, type === undefined ? content : toJson(type));
  if (typeof process !== 'string' && !Number.isSafeInteger(process))
    throw malformed(line, 'process to be an integer or a string', process === undefined ? content : toJson(process));
  const own = type === 'invoke' ? ['input'] : type === 'ok' ? ['output'] : [];
  const known = ['type', 'process', ...own];
  const foreign = Object.keys(fields).find((name) => !known.includes(name) && !IGNORED_FIELDS.includes(name));
  if (foreign !== undefined) throw malformed(line, `fields ${known.join(', ')} for ${type}`, `field ${foreign}`);
  if (type === 'invoke' && !('input' in fields)) throw malformed(line, 'an input field in an invoke event', content);
  // The fields were validated above. A fixed key order gives events of one type the same shape.
  return {
    type,
    process,
    ...(type === 'invoke' ? { input: fields['input'] } : type === 'ok' ? { output: fields['output'] } : {}),
  } as HistoryEvent;
}

/** Rejects values that would not survive a JSON round trip. */
function assertJson(value: unknown, line: number, path = ''): void {
  if (value === undefined && path === '') return;
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return;
  if (typeof value === 'number' && Number.isFinite(value) && !Object.is(value, -0)) return;
  if (typeof value === 'object' && (Array.isArray(value) || isRecord(value))) {
    for (const [name, part] of Object.entries(value)) if (part !== undefined) assertJson(part, line, `${path}.${name}`);
    return;
  }
  throw new TroupeError(
    'TROUPE_HISTORY_MALFORMED',
    `Line ${line}: expected inputs and outputs to be JSON, got ${typeof value === 'object' ? 'an instance of a class' : Object.is(value, -0) ? '-0' : String(value)}${path === '' ? '' : ` at ${path.slice(1)}`}.`,
    { data: { line, path } },
  );
}
