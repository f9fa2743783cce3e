import { expect, it } from 'vitest';
import { countIdentifiers } from './identifiers.ts';
import { Index } from './indexing.ts';
import { makeReport, renderReport } from './report.ts';
import { Timeline } from './timeline.ts';
import { WordCounts } from './word-counts.ts';

it('the report ranks names separately, and mentions deleted files if the counts differ', () => {
  const index = Object.assign(new Index(), { files: 2 });
  countIdentifiers(Buffer.from('word '.repeat(2) + 'const '.repeat(9) + 'i '.repeat(5)), index.counts);
  const plain = { counts: new WordCounts(), found: 1, files: 1, changed: 0 };
  countIdentifiers(Buffer.from('word'), plain.counts);
  const options = {
    folder: 'folder',
    nodes: 1,
    kill: undefined,
    top: 1,
    isAll: false,
    isJson: false,
    isInspected: false,
  };
  const report = makeReport(options, index, plain, { index: 1, plain: 1 }, new Timeline(() => {}));
  expect([report.top, report.topNames]).toEqual([[{ word: 'const', count: 9 }], [{ word: 'word', count: 2 }]]);
  expect(report.proof.isEqual).toBe(false);
  expect(renderReport(report)).toContain('0 files were modified, and the file count went from 2 to 1');
});
