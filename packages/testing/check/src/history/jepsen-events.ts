/** Builds a history from Jepsen events, whichever file format they came from. */

import { jsonOrText } from '../show/json.ts';
import { EdnConverter } from './edn-values.ts';
import type { Call, History, HistoryEvent } from './history.ts';
import { malformed, recordLine } from './malformed.ts';
import { HistoryRecorder } from './recorder.ts';

/** Options for reading Jepsen histories. */
export interface JepsenOptions {
  /** Reads each value as a `[key value]` pair, as `jepsen.independent` and Maelstrom write them. @default false */
  readonly isKeyed?: boolean;
  /**
   * The meaning of a `:cas` that completes with `:fail`. `did-not-happen` implies nothing about the register. `mismatch`
   * means that the register held a different value. Use it only if the client fails a cas for no other reason.
   *
   * @default 'did-not-happen'
   */
  readonly failedCas?: 'did-not-happen' | 'mismatch';
}

/** The unvalidated fields of one event. `key` and `value` may hold parsed EDN. */
export interface JepsenEvent {
  readonly line: number;
  readonly process: unknown;
  readonly type: unknown;
  readonly f: unknown;
  readonly key: unknown;
  readonly value: unknown;
}

const TYPES = ['invoke', 'ok', 'fail', 'info'];

/** @throws TROUPE_HISTORY_MALFORMED */
export function historyOfJepsen(all: readonly JepsenEvent[], options: JepsenOptions): History {
  const recorder = new HistoryRecorder();
  /** The function that each process invoked last. */
  const invoked = new Map<number, string>();
  const events = withInvocations(clientEvents(all));
  // Elle treats a history without any :process as the work of one client.
  const soleProcess = events.every(({ process }) => process === undefined) ? 0 : undefined;
  for (const event of events) {
    const { line, process = soleProcess, type } = event;
    if (typeof type !== 'string' || !TYPES.includes(type))
      throw malformed(line, `:type to be one of :${TYPES.join(', :')}`, shown(type));
    if (typeof process !== 'number') throw malformed(line, ':process to be a number', shown(process));
    const { key, value } = keyAndValue(event, options);
    // Elle does not need :f, so transactions often have none.
    const f =
      event.f ?? (type === 'invoke' ? (isTransaction(value) ? 'txn' : undefined) : (invoked.get(process) ?? ''));
    if (typeof f !== 'string') throw malformed(line, ':f to be a keyword', shown(f));
    const call = { f, ...(key === undefined ? {} : { key }), value };
    recordLine(recorder, historyEvent(type, process, call, options), line);
    if (type === 'invoke') invoked.set(process, f);
    else if (f !== invoked.get(process))
      throw malformed(line, `:f to be :${invoked.get(process)}, as in the invocation`, shown(f));
  }
  return recorder.history();
}

/** Drops the events of named processes, such as the nemesis, and converts the values of the rest to plain data. */
function clientEvents(all: readonly JepsenEvent[]): JepsenEvent[] {
  const events = all.filter(({ process }) => typeof process !== 'string');
  // If the clients have names too, the history would be empty and pass every check.
  if (events.length === 0 && all[0] !== undefined)
    throw malformed(
      all[0].line,
      'client events with a numeric :process',
      `only names such as ${shown(all[0].process)}`,
    );
  // Values of failed and indeterminate completions are never used.
  const used = events.filter(({ type }) => type === 'invoke' || type === 'ok');
  const converter = new EdnConverter(used.map(({ key, value }) => [key, value]));
  return events.map((event) => ({
    ...event,
    key: converter.toPlain(event.key),
    value: converter.toPlain(event.value),
  }));
}

/**
 * Elle accepts a history of completed transactions without invocations, and without processes. This places each missing
 * invocation as early as possible, directly after the process's previous completion, so that it implies no false order.
 */
function withInvocations(events: readonly JepsenEvent[]): readonly JepsenEvent[] {
  if (!events.every(({ type, value }) => type !== 'invoke' && isTransaction(value))) return events;
  const first: JepsenEvent[] = [];
  const slots = new Map<unknown, JepsenEvent[]>();
  const rest = events.map((event, at) => {
    const process = event.process ?? -1 - at;
    (slots.get(process) ?? first).push({ ...event, process, type: 'invoke' });
    const slot = [{ ...event, process }];
    slots.set(process, slot);
    return slot;
  });
  return [first, ...rest].flat();
}

function isTransaction(value: unknown): boolean {
  return Array.isArray(value) && value.every((part) => Array.isArray(part) && typeof part[0] === 'string');
}

function historyEvent(type: string, process: number, call: Call, { failedCas }: JepsenOptions): HistoryEvent {
  if (type === 'invoke') return { type, process, input: call };
  if (type === 'ok') return { type, process, output: call.value };
  if (type === 'fail' && call.f === 'cas' && failedCas === 'mismatch') return { type: 'ok', process, output: false };
  return { type: type as 'fail' | 'info', process };
}

function keyAndValue(
  { line, type, key = null, value = null }: JepsenEvent,
  { isKeyed = false }: JepsenOptions,
): Pick<Call, 'key' | 'value'> {
  if (key !== null) return { key: keyOf(key), value };
  // A failed or indeterminate completion may hold an error instead of a pair.
  if (!isKeyed || type === 'fail' || type === 'info') return { value };
  if (!Array.isArray(value) || value.length !== 2 || value[0] === null)
    throw malformed(line, 'a value [key value]', shown(value));
  return { key: keyOf(value[0]), value: value[1] };
}

/** Models take only strings and numbers as keys, so any other key is represented by its JSON. */
function keyOf(key: unknown): string | number {
  return typeof key === 'string' || typeof key === 'number' ? key : jsonOrText(key);
}

const shown = (value: unknown): string => (value === undefined ? 'none' : jsonOrText(value));
