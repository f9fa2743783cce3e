/** Turns V8's block coverage into line counts. Types, comments, imports and lines of only punctuation do not count. */
import type { Profiler } from 'node:inspector';
import { stripTypeScriptTypes } from 'node:module';
import jsTokens from 'js-tokens';

/** The numbers of a file's lines of code, from 1. */
export interface Lines {
  readonly executed: readonly number[];
  readonly missed: readonly number[];
}

const NOT_CODE = /Comment|WhiteSpace|LineTerminator|Punctuator/;
const IMPORTS = /^(?:import|export) (?:\{[^}]*\}|\*[^;]*?|\w+) from '[^']+';/gm;

/**
 * A line counts as executed if its first word has run. Node.js replaces types with spaces, so V8's offsets are those of
 * the source.
 *
 * @param threads the coverage of each thread, which is empty if the thread never loaded the module
 */
export function linesOf(source: string, ...threads: readonly (readonly Profiler.FunctionCoverage[])[]): Lines {
  const runs = threads.map((functions) => executedOffsets(source, functions));
  const code = stripTypeScriptTypes(source).replace(IMPORTS, (statement) => statement.replace(/[^\n]/g, ' '));
  const lines = { executed: [] as number[], missed: [] as number[] };
  let [offset, line, counted] = [0, 1, 0];
  for (const { type, value } of jsTokens(code)) {
    if (line > counted && !NOT_CODE.test(type))
      lines[runs.some((hasRun) => hasRun[offset] === 1) ? 'executed' : 'missed'].push((counted = line));
    offset += value.length;
    line += value.split('\n').length - 1;
  }
  return lines;
}

function executedOffsets(source: string, functions: readonly Profiler.FunctionCoverage[]): Uint8Array {
  const hasRun = new Uint8Array(source.length);
  const ranges = functions.flatMap(({ ranges }) => ranges);
  // Inner ranges override the ranges that contain them.
  ranges.sort((a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset);
  for (const { startOffset, endOffset, count } of ranges) hasRun.fill(count > 0 ? 1 : 0, startOffset, endOffset);
  return hasRun;
}
