/** The results of the indexer, as data and as text. */

import type { Index } from './indexing.ts';
import { isName } from './names.ts';
import type { Options } from './options.ts';
import { differences, type PlainCount } from './plain-count.ts';
import type { Timeline } from './timeline.ts';

/** The maximum number of differences to show. */
const DIFFERENCES_MAX = 5;

export type Report = ReturnType<typeof makeReport>;

export interface Seconds {
  readonly index: number;
  readonly plain: number;
}

export function makeReport(options: Options, index: Index, plain: PlainCount, seconds: Seconds, timeline: Timeline) {
  const { files, passed, pieces } = index;
  const [counts, plainCounts] = [index.counts.toMap(), plain.counts.toMap()];
  const startsOf = (node: string): number => 1 + timeline.restarts.filter((other) => other === node).length;
  const starts = Array.from({ length: options.nodes }, (_, at) => startsOf(`n${at + 1}`));
  const { binary, generated, unreadable, changed } = index.skipped;
  const indexed = files - binary - generated - unreadable - changed;
  const different = differences(counts, plainCounts, DIFFERENCES_MAX);
  const ranked = [...counts].sort(([a, m], [b, n]) => n - m || (a < b ? -1 : 1));
  const topOf = (isShown: (word: string) => boolean) =>
    ranked
      .values()
      .filter(([word]) => isShown(word))
      .take(options.top)
      .map(([word, count]) => ({ word, count }))
      .toArray();
  return {
    folder: options.folder,
    nodes: options.nodes,
    files: { indexed, binary, generated, changed, ...passed, unreadable: passed.unreadable + unreadable },
    identifiers: { total: sum(counts), different: counts.size },
    top: topOf(() => true),
    topNames: topOf(isName),
    seconds,
    // A batch is the answer for one piece. Each lost one is asked for again, and none can arrive twice.
    batches: {
      confirmed: pieces.merged,
      lost: pieces.retried,
      deliveredAgain: pieces.retried,
      repeatsNotCounted: 0,
    },
    supervision: {
      killed: options.kill ?? null,
      readerStarts: starts,
      happenings: timeline.happenings,
      notKept: timeline.dropped,
    },
    proof: {
      isEqual: different.length === 0 && indexed === plain.files,
      plainFiles: plain.files,
      plainTotal: sum(plainCounts),
      plainDifferent: plainCounts.size,
      differences: different,
      changedSinceStart: plain.changed,
      filesAtFirst: files,
      filesInTheEnd: plain.found,
    },
  };
}

export function renderReport(report: Report): string {
  const { folder, nodes, files, identifiers, seconds, batches, supervision, proof } = report;
  const lines = [
    `Indexed ${n(files.indexed)} text files in ${folder}: ${n(identifiers.total)} identifiers, ${n(identifiers.different)} distinct.`,
    `Skipped: ${n(files.binary)} binary, ${n(files.generated)} generated (see --all), ${n(files.links)} symbolic links, ${n(files.tooLarge)} too large, ${n(files.unreadable)} unreadable, ${n(files.changed)} changed during the run.`,
    `Took ${seconds.index.toFixed(2)} s on ${nodes} ${nodes === 1 ? 'node' : 'nodes'}, including any recovery. The single-threaded count took ${seconds.plain.toFixed(2)} s, or ${(seconds.plain / seconds.index).toFixed(1)}× as long.`,
    '',
    ...renderTop(report),
    '',
    'What the supervisor did',
    ...supervision.happenings.map(({ at, what }) => `  ${at.toFixed(2).padStart(6)} s  ${what}`),
    ...restarts(supervision.readerStarts),
    ...(supervision.happenings.length === 0 ? ['  Nothing: no node went down and no actor failed.'] : []),
    `  ${n(batches.lost)} of ${n(batches.confirmed)} pieces were in flight to a node that went down, and were read again.`,
    '',
    ...renderProof(proof, identifiers),
  ];
  return `${lines.join('\n')}\n`;
}

/** Shows the two rankings side by side. */
function renderTop({ top, topNames }: Report): string[] {
  if (top.length === 0) return ['No identifiers were found.'];
  const column = (heading: string, ranking: Report['top']): string[] => {
    const width = Math.max(...ranking.map(({ word }) => word.length), 12);
    const rows = ranking.map(
      ({ word, count }, at) => `${String(at + 1).padStart(4)}  ${word.padEnd(width)}  ${n(count).padStart(10)}`,
    );
    return [heading, ...rows].map((row) => row.padEnd(width + 24));
  };
  const names = column('Most frequent names', topNames);
  const all = column('With keywords and common words', top);
  return all.map((row, at) => `${names[at] ?? ' '.repeat(names[0]?.length ?? 0)}${row}`.trimEnd());
}

function renderProof(proof: Report['proof'], identifiers: Report['identifiers']): string[] {
  if (proof.isEqual)
    return [
      `Proof: equal. A single-threaded count found the same ${n(identifiers.different)} identifiers with the same counts (${n(proof.plainTotal)} in total).`,
    ];
  return [
    `Proof: NOT equal. A single-threaded count found ${n(proof.plainFiles)} files and ${n(proof.plainTotal)} identifiers, ${n(proof.plainDifferent)} distinct.`,
    ...proof.differences.map(
      ({ word, index, plain }) => `  ${word}: ${n(index)} in the index, ${n(plain)} in the single-threaded count`,
    ),
    ...(proof.changedSinceStart > 0 || proof.filesAtFirst !== proof.filesInTheEnd
      ? [
          `  The folder changed during the run: ${n(proof.changedSinceStart)} files were modified, and the file count went from ${n(proof.filesAtFirst)} to ${n(proof.filesInTheEnd)}.`,
        ]
      : []),
  ];
}

function restarts(starts: readonly number[]): string[] {
  const again = starts.flatMap((times, at) => (times > 1 ? [`reader-${at} (incarnation ${times})`] : []));
  return again.length === 0 ? [] : [`  Restarted: ${again.join(', ')}`];
}

function sum(counts: ReadonlyMap<string, number>): number {
  let total = 0;
  for (const count of counts.values()) total += count;
  return total;
}

const n = (value: number): string => value.toLocaleString('en');
