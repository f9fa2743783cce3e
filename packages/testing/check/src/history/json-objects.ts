import { LINE_END, malformed } from './malformed.ts';

/** The text of one event, and the line on which it starts. */
export interface EventText {
  readonly content: string;
  readonly line: number;
}

/**
 * Splits text into JSON objects, which are either in one array or one after another. Unlike `JSON.parse`, it gives each
 * object a line number.
 *
 * @throws TROUPE_HISTORY_MALFORMED
 */
export function* jsonObjects(text: string): Generator<EventText> {
  const outside: string[] = [];
  let objects = 0;
  let line = 1;
  let depth = 0;
  let start = { at: 0, line };
  for (const { 0: token, index } of text.matchAll(/"[^"\\\r\n]*(?:\\.[^"\\\r\n]*)*"|\r\n?|\n|\S/g)) {
    if (LINE_END.test(token)) line++;
    else if (token === '{') {
      if (depth++ === 0) start = { at: index, line };
    } else if (depth === 0) {
      const isExpected = token === '[' ? outside.length + objects === 0 : outside.at(-1) === '[';
      if (!isExpected || !'[,]'.includes(token)) throw malformed(line, 'a JSON object', token);
      if (token !== ',') outside.push(token);
    } else if (token === '}' && --depth === 0) {
      objects++;
      yield { content: text.slice(start.at, index + 1), line: start.line };
    }
  }
  if (depth > 0) throw malformed(start.line, 'a } for this {', 'the end');
  if (outside.at(-1) === '[') throw malformed(line, 'a ] after the last event', 'the end');
  if (outside.length + objects === 0) throw malformed(1, 'events', 'an empty file');
}
