import type { Subject } from '../subjects/subject.ts';
import { publishedSubjects } from '../workloads/headlines.ts';
import { SUITES } from '../workloads/suites.ts';
import type { SuiteName, Workload } from '../workloads/workload.ts';
import type { Options } from './options.ts';

/** One child process. */
export interface Job {
  readonly suite: SuiteName;
  readonly workload: Workload;
  readonly subject: Subject;
}

/**
 * Lists the jobs, ordered by workload so that compared subjects run close together in time.
 *
 * @throws Error if a subject or workload name matches nothing, so that a typo is not an empty success.
 */
export function plan(options: Options, subjects: readonly Subject[]): readonly Job[] {
  const jobs = options.suites.flatMap((suite) =>
    SUITES[suite].slice(0, options.first ? 1 : undefined).flatMap((workload) => {
      const able = subjects.filter((subject) => subject.suites[suite]?.[workload.name] !== undefined);
      const names = able.map(({ name }) => name);
      const chosen = options.headline ? publishedSubjects(suite, workload.name, names) : names;
      return able.filter(({ name }) => chosen.includes(name)).map((subject): Job => ({ suite, workload, subject }));
    }),
  );
  if (options.headline && jobs.length === 0)
    throw new Error(`Expected a suite that has a headline, got ${options.suites.join(', ')}`);
  for (const name of options.subjects) {
    if (!jobs.some((job) => fitsSubject(job, name)))
      throw unknown(
        'subject',
        name,
        jobs.map((job) => job.subject.name),
      );
  }
  for (const name of options.workloads) {
    if (!jobs.some((job) => fitsWorkload(job, name)))
      throw unknown(
        'workload',
        name,
        jobs.map((job) => job.workload.name),
      );
  }
  const chosen = jobs.filter(
    (job) =>
      (options.subjects.length === 0 || options.subjects.some((name) => fitsSubject(job, name))) &&
      (options.workloads.length === 0
        ? !(options.quick && job.workload.isSlow === true)
        : options.workloads.some((name) => fitsWorkload(job, name))),
  );
  if (chosen.length === 0)
    throw new Error(
      `Expected a subject that has the workload ${options.workloads.join()}, got ${options.subjects.join()}`,
    );
  return options.smoke ? heats(chosen).map(([job]) => job) : chosen;
}

/** Groups the jobs whose processes exist at the same time: the subjects of one workload, which take turns. */
export function heats(jobs: readonly Job[]): readonly (readonly [Job, ...Job[]])[] {
  const groups = Map.groupBy(jobs, (job) => job.workload);
  return [...groups.values()] as [Job, ...Job[]][];
}

/** A name matches itself and its variants: `troupe` matches `troupe:async`, and `limit` matches every limit. */
function fitsSubject(job: Job, name: string): boolean {
  return job.subject.name === name || job.subject.name.startsWith(`${name}:`);
}

function fitsWorkload(job: Job, name: string): boolean {
  return job.workload.name === name || job.workload.results.some((result) => result.name === name);
}

function unknown(what: string, name: string, known: readonly string[]): Error {
  return new Error(`Expected a ${what} of ${[...new Set(known)].join(', ')}, got "${name}"`);
}
