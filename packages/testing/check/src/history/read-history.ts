import { decodeText } from '@troupe/protocol/internal';
import { unknownOption } from '../option.ts';
import type { History } from './history.ts';
import { readJepsenEdn, readJepsenJson, readJepsenLog, readJepsenText, TEXT_LINE } from './jepsen.ts';
import type { JepsenOptions } from './jepsen-events.ts';
import { readJsonl } from './jsonl.ts';
import { LINE_END, malformed } from './malformed.ts';

/**
 * The formats that `readHistory` supports.
 *
 * - `jsonl`: Troupe's own format, as written by `writeHistory`, or its events as one JSON array.
 * - `edn`: Jepsen's `history.edn`.
 * - `jepsen-log`: Jepsen's `jepsen.log`.
 * - `jepsen-txt`: Jepsen's `history.txt`.
 * - `jepsen-json`: Jepsen events as JSON objects, in an array (as for elle-cli) or one per line.
 */
export const HISTORY_FORMATS = ['jsonl', 'edn', 'jepsen-log', 'jepsen-txt', 'jepsen-json'] as const;

/** One of `HISTORY_FORMATS`. */
export type HistoryFormat = (typeof HISTORY_FORMATS)[number];

/** Options for `readHistory`. */
export interface ReadOptions extends JepsenOptions {
  /** The format of the text. By default it is detected. */
  readonly format?: HistoryFormat;
}

/**
 * Parses a history in any of the `HISTORY_FORMATS`.
 *
 * @throws TROUPE_HISTORY_MALFORMED with the line number in `data.line`.
 * @throws TROUPE_CHECK_OPTIONS if `format` is unknown.
 * @example
 * const history = readHistory(await readFile('history.edn', 'utf8'), { isKeyed: true });
 * const { verdict } = checkLinearizability(history as History<Call>, casRegister());
 */
export function readHistory(given: string, options: ReadOptions = {}): History {
  const text = decodeText(given);
  const format = options.format ?? detect(text);
  switch (format) {
    case 'jsonl':
      return readJsonl(text);
    case 'edn':
      return readJepsenEdn(text, options);
    case 'jepsen-log':
      return readJepsenLog(text, options);
    case 'jepsen-txt':
      return readJepsenText(text, options);
    case 'jepsen-json':
      return readJepsenJson(text, options);
    default:
      throw unknownOption('format', HISTORY_FORMATS, format satisfies never);
  }
}

function detect(text: string): HistoryFormat {
  const begin = text.trimStart();
  if (/^\[?\s*\{\s*"/.test(begin)) {
    // The first known field decides. Troupe's events go to its reader even without their header.
    const field = /"(format|input|f|value)"\s*:/.exec(begin)?.[1];
    return field === 'f' || field === 'value' ? 'jepsen-json' : 'jsonl';
  }
  if (TEXT_LINE.test(begin)) return 'jepsen-txt';
  const isLog = (): boolean => /(?:^|\s)jepsen\.(?:util|print)\b/.test(text);
  // A log line can start with a bracket too, as in "[2026-01-02 …]".
  if (/^[{[(;#^,]/.test(begin) && !(/^\[\w/.test(begin) && isLog())) return 'edn';
  if (isLog()) return 'jepsen-log';
  const line = text.slice(0, text.length - begin.length).split(LINE_END).length;
  throw malformed(
    line,
    'a history in JSON, EDN, or the text or log format of Jepsen',
    begin === '' ? 'an empty file' : (begin.split(LINE_END, 1)[0] as string),
  );
}
