/** What happened in the runs of an application. It lets a reader judge a verdict of "No violation". */

/** Distinct entries beyond this number are left out of a list. */
const ENTRIES_MAX = 50;
const TEXT_MAX = 300;

/** What happened in the runs of a simulation of processes. Each record maps a description to a count. */
export interface Evidence {
  /** The calls and connections that the scenario began. */
  attempts: number;
  /** Its calls that resolved, its HTTP responses with a status below 400, and its other connections that carried data. */
  succeeded: number;
  /** Its other HTTP responses by status, and its rejected calls by error. */
  readonly failed: Record<string, number>;
  /** The exits of processes, by name and reason. */
  readonly exits: Record<string, number>;
  /** The uncaught errors of processes. */
  readonly errors: Record<string, number>;
  /** The connections that each address accepted. A count of 0 means that it was tried and never answered. */
  readonly accepted: Record<string, number>;
  /** Parts of the real system that the runs modelled only partly. */
  readonly caveats: Record<string, number>;
}

export function noEvidence(): Evidence {
  return { attempts: 0, succeeded: 0, failed: {}, exits: {}, errors: {}, accepted: {}, caveats: {} };
}

export function countIn(counts: Record<string, number>, description: string, times = 1): void {
  const key = description.slice(0, TEXT_MAX);
  if (Object.hasOwn(counts, key)) counts[key] = (counts[key] as number) + times;
  else if (Object.keys(counts).length < ENTRIES_MAX) counts[key] = times;
}

export function addEvidence(sum: Evidence, more: Evidence): void {
  sum.attempts += more.attempts;
  sum.succeeded += more.succeeded;
  for (const part of ['failed', 'exits', 'errors', 'accepted', 'caveats'] as const)
    for (const [description, times] of Object.entries(more[part])) countIn(sum[part], description, times);
}

/** Describes an error by its code and message. */
export function errorText(error: unknown): string {
  const { code, message } = Object(error) as { code?: string; message?: string };
  return `${code === undefined ? '' : `${code}: `}${message ?? String(error)}`;
}
