/** Parsers for the file formats of Jepsen, Maelstrom, Elle and elle-cli. `jepsen-events.ts` interprets their events. */

import { EdnReader } from './edn.ts';
import { canonical, EdnMap, EdnName } from './edn-values.ts';
import type { History } from './history.ts';
import { historyOfJepsen, type JepsenEvent, type JepsenOptions } from './jepsen-events.ts';
import { jsonObjects } from './json-objects.ts';
import { parseJsonObject } from './jsonl.ts';
import { LINE_END, malformed } from './malformed.ts';

/** The start of an event in text form: the process and the type. The function, value and error follow. */
const EVENT = String.raw`(?:\d+|:\S+)\s+:`;
export const TEXT_LINE: RegExp = new RegExp(String.raw`^\s*${EVENT}`);
/** These loggers also write lines that are not events. */
const LOG_LINE = new RegExp(String.raw`(?:^|\s)jepsen\.(?:util|print)(?:\s+-|:)?\s+(${EVENT}.*)$`, 's');

/**
 * Parses a Jepsen history in EDN: one map per event, either in a vector or one after another.
 *
 * An operation's input is the `{ f, value }` of its invocation, and its output is the `:value` of its completion. Nemesis
 * events are skipped. Keywords and symbols become strings, and sets become sorted arrays.
 *
 * @throws TROUPE_HISTORY_MALFORMED with the line number in `data.line`.
 */
export function readJepsenEdn(text: string, options: JepsenOptions = {}): History {
  const events: JepsenEvent[] = [];
  const reader = new EdnReader(text);
  if (reader.atEnd()) throw malformed(1, 'events', 'an empty file');
  const closer = reader.take('[') ? ']' : reader.take('(') ? ')' : undefined;
  while (closer === undefined ? !reader.atEnd() : !reader.take(closer)) {
    if (reader.atEnd()) throw malformed(reader.line, `a ${closer} after the last event`, 'the end');
    const { line } = reader;
    const map = reader.value();
    if (!(map instanceof EdnMap)) throw malformed(line, 'a map', canonical(map));
    const fields = map.entries.map(([key, value]) => [key instanceof EdnName ? key.name : key, value]);
    events.push(eventOf(Object.fromEntries(fields.filter(([name]) => typeof name === 'string')), line));
  }
  if (!reader.atEnd()) throw malformed(reader.line, 'the end after the last event', 'more');
  return historyOfJepsen(events, options);
}

/**
 * Extracts a history from a Jepsen log (`jepsen.log`). Lines that are not events are ignored. Operations are converted as
 * in `readJepsenEdn`.
 *
 * @throws TROUPE_HISTORY_MALFORMED with the line number in `data.line`.
 */
export function readJepsenLog(text: string, options: JepsenOptions = {}): History {
  const events = text.split(LINE_END).flatMap((content, index) => {
    const rest = LOG_LINE.exec(content)?.[1];
    return rest === undefined ? [] : [parseColumns(rest, index + 1).event];
  });
  if (events.length === 0) throw malformed(1, 'a line such as "INFO jepsen.util - 0 :invoke :read nil"', 'none');
  return historyOfJepsen(events, options);
}

/** Parses Jepsen's `history.txt`, which has one event per line. @throws TROUPE_HISTORY_MALFORMED */
export function readJepsenText(text: string, options: JepsenOptions): History {
  const events: JepsenEvent[] = [];
  // Jepsen prints an error unescaped, so it can continue on the following lines.
  let isInError = false;
  for (const [index, content] of text.split(LINE_END).entries()) {
    if (TEXT_LINE.test(content)) {
      const { event, hasMore } = parseColumns(content, index + 1);
      events.push(event);
      isInError = hasMore;
    } else if (!isInError && content.trim() !== '') {
      throw malformed(index + 1, 'a line such as "0 :invoke :read nil"', content);
    }
  }
  if (events.length === 0) throw malformed(1, 'events', 'an empty file');
  return historyOfJepsen(events, options);
}

/** Parses Jepsen events as JSON objects, either in an array or one after another. @throws TROUPE_HISTORY_MALFORMED */
export function readJepsenJson(text: string, options: JepsenOptions): History {
  const events = Array.from(jsonObjects(text), ({ content, line }) => eventOf(parseJsonObject(content, line), line));
  return historyOfJepsen(events, options);
}

/** Parses `process type f value`. `hasMore` is true if unparsed text follows, such as an error. */
function parseColumns(text: string, line: number): { event: JepsenEvent; hasMore: boolean } {
  const reader = new EdnReader(text, line);
  const process = reader.value();
  // The nemesis can print anything as its value.
  if (process instanceof EdnName) return { event: eventOf({ process }, line), hasMore: true };
  const [type, f, value] = [reader.value(), reader.value(), reader.value()];
  return { event: eventOf({ process, type, f, value }, line), hasMore: reader.rest.trim() !== '' };
}

function eventOf({ process, type, f, key, value }: Readonly<Record<string, unknown>>, line: number): JepsenEvent {
  return { line, process: nameOf(process), type: nameOf(type), f: nameOf(f), key, value };
}

/** JSON exporters write a keyword with or without its colon. */
function nameOf(field: unknown): unknown {
  if (field instanceof EdnName) return field.name;
  return typeof field === 'string' ? field.replace(/^:/, '') : field;
}
