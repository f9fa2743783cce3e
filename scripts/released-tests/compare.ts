/** The reason for each failure, by file and by the test's full name. */
export type Reasons = Readonly<Record<string, Readonly<Record<string, string>>>>;

/** The name under which a file's failure outside its tests is listed, such as that of an import or a hook. */
export const WHOLE_FILE = '(the file)';

export interface Result {
  readonly name: string;
  readonly state: 'passed' | 'failed' | 'skipped' | 'pending';
}

/**
 * Returns the failures without a reason, and the reasons without a failure.
 *
 * @param all The files of the release, including those that were not selected.
 * @param results The tests of each selected file.
 */
export function compare(
  all: readonly string[],
  results: ReadonlyMap<string, readonly Result[]>,
  reasons: Reasons,
): string[] {
  const problems = Object.keys(reasons).flatMap((file) => (all.includes(file) ? [] : [`stale entry: ${file}`]));
  for (const [file, tests] of results) {
    const listed = reasons[file] ?? {};
    if (tests.length === 0 || tests.some(({ state }) => state === 'pending')) problems.push(`did not finish: ${file}`);
    for (const { name, state } of tests)
      if (state === 'failed' && !listed[name]) problems.push(`unlisted failure: ${file}: ${name}`);
    for (const name of Object.keys(listed))
      if (tests.every((test) => test.name !== name || test.state === 'passed'))
        problems.push(`stale entry: ${file}: ${name}`);
  }
  return problems;
}
