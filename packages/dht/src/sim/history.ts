/** The clients' history, and the promise of each consistency level as a check on it. */
import { type Call, checkCausal, checkSessions, type History, HistoryRecorder, keyValue } from '@troupe/check';
import { explained } from '@troupe/sim/history';
import type { Level, Operation, Result } from '../index.ts';

/** One operation. `began` and `ended` are positions in one sequence of events. Every put writes a distinct value. */
export interface Logged {
  readonly client: number;
  readonly operation: Operation & { readonly level: Level };
  readonly result: Result;
  readonly began: number;
  readonly ended: number;
  /** For a write, the `began` of each write that it must replace. */
  readonly replaces: readonly number[];
}

export interface Report {
  readonly log: readonly Logged[];
  readonly hasSiblings: boolean;
  /** Whether the run destroys the data of members, one at a time. A write with W = 1 may then be lost. */
  readonly losesData: boolean;
}

/** The client that reads every key after the replicas have converged. */
export const AUDITOR = -1;
/** Keys with this prefix are never deleted, because the register checkers need a distinct value for every write. */
export const REGISTER = 'register-';

type Check = (report: Report) => true | string;

export const CHECKS: Readonly<Record<string, Check>> = {
  'a read returns only values that may have been written': ({ log }) => {
    const written = new Set(
      log.filter(mayHaveHappened).map(({ operation }) => `${operation.key}=${putValue(operation)}`),
    );
    for (const { operation, result } of log) {
      if (result.kind !== 'read' || operation.level === 'strong') continue;
      const alien = result.values.find((value) => !written.has(`${operation.key}=${value}`));
      if (alien !== undefined)
        return `a read of ${operation.key} returned ${alien}, which was rejected or never written`;
    }
    return true;
  },
  'no deleted or overwritten value returns': (report) => checkFreshReads(report, findReplaced),
  'no acknowledged write is lost': (report) => checkFreshReads(report, findLost),
  'strong keys are linearizable': ({ log }) =>
    explained(historyOf(log.filter(({ operation }) => operation.level === 'strong')), keyValue()),
  'causal operations are causally consistent': (report) =>
    verdictOf(checkCausal(registersAt(report, 'causal'), { level: 'causal-convergence' }).violations),
  'monotonic reads never go back': (report) => checkSession(report, 'monotonic-reads'),
  'a session reads its writes': (report) => checkSession(report, 'read-your-writes'),
};

export function isAcknowledged({ result }: Logged): boolean {
  return result.kind === 'written';
}

function putValue(operation: Operation): unknown {
  return operation.kind === 'put' ? operation.value : undefined;
}

function mayHaveHappened({ result }: Logged): boolean {
  return result.kind === 'written' || (result.kind === 'failed' && result.code === 'TROUPE_DHT_OUTCOME_UNKNOWN');
}

/** A read that must reflect every `settled` write. `writes` are all writes of its key, by `began`. */
interface FreshRead {
  readonly values: readonly unknown[];
  readonly writes: ReadonlyMap<number, Logged>;
  readonly settled: readonly Logged[];
  readonly hasSiblings: boolean;
}

/** Checks the final reads, and the reads at the levels whose quorums intersect. */
function checkFreshReads(
  { log, hasSiblings, losesData }: Report,
  find: (read: FreshRead) => string | undefined,
): true | string {
  for (const { client, operation, result, began } of log) {
    const { key, level } = operation;
    const isFresh = client === AUDITOR || level === 'causal' || level === 'read-your-writes';
    if (result.kind !== 'read' || !isFresh) continue;
    const possible = log.filter((other) => other.operation.key === key && mayHaveHappened(other));
    const writes = new Map(possible.map((write) => [write.began, write]));
    const settled = possible.filter(
      (write) => isAcknowledged(write) && write.ended < began && !(losesData && write.operation.level === 'weak'),
    );
    const problem = find({ values: result.values, writes, settled, hasSiblings });
    if (problem === undefined) continue;
    return `${client === AUDITOR ? 'the final' : `a ${level}`} read of ${key} returned [${result.values.join(', ')}], but ${problem}`;
  }
  return true;
}

function findReplaced({ values, writes, settled }: FreshRead): string | undefined {
  for (const { operation, replaces } of settled) {
    const olds = replaces.flatMap((began) => writes.get(began) ?? []);
    const old = olds.find((write) => values.includes(putValue(write.operation)));
    if (old !== undefined) return `an acknowledged ${operation.kind} had replaced ${putValue(old.operation)}`;
  }
  return undefined;
}

function findLost({ values, writes, settled, hasSiblings }: FreshRead): string | undefined {
  const isReplacedBy = (others: Iterable<Logged>, write: Logged): boolean =>
    [...others].some(({ replaces }) => replaces.includes(write.began));
  const puts = settled.filter(({ operation }) => operation.kind === 'put');
  let lost: Logged | undefined;
  if (hasSiblings) {
    lost = puts.find((put) => !values.includes(putValue(put.operation)) && !isReplacedBy(writes.values(), put));
  } else if (values.length === 0) {
    // Any concurrent write can be the last writer, so only an empty read shows a loss here.
    const isDeleted = [...writes.values()].some(
      (write) => write.operation.kind === 'delete' && !isReplacedBy(settled, write),
    );
    lost = isDeleted ? undefined : puts.at(-1);
  }
  return lost && `the put of ${putValue(lost.operation)} had been acknowledged`;
}

/** The register checkers apply only where a read returns at most one value. */
function registersAt({ log, hasSiblings }: Report, level: Level): History<Call> {
  const isChecked = ({ operation }: Logged): boolean => operation.level === level && operation.key.startsWith(REGISTER);
  return historyOf(hasSiblings ? [] : log.filter(isChecked));
}

/** These levels make their promise for each key separately. */
function checkSession(report: Report, level: 'monotonic-reads' | 'read-your-writes'): true | string {
  for (const log of Map.groupBy(report.log, ({ operation }) => operation.key).values()) {
    if (log[0]?.operation.level !== level) continue;
    const { violations } = checkSessions(registersAt({ ...report, log }, level), {
      guarantees: [level, 'monotonic-writes'],
    });
    if (violations.length > 0) return verdictOf(violations);
  }
  return true;
}

function verdictOf(violations: readonly { readonly explanation: string }[]): true | string {
  return violations[0]?.explanation ?? true;
}

function historyOf(log: readonly Logged[]): History<Call> {
  const recorder = new HistoryRecorder<Call, unknown>();
  const events = log.flatMap((logged) => [logged.began, logged.ended].map((at) => ({ at, logged })));
  for (const { at, logged } of events.sort((a, b) => a.at - b.at)) {
    const { client, operation, result } = logged;
    if (at === logged.began) recorder.invoke(client, callOf(operation));
    else if (result.kind === 'read') recorder.ok(client, result.values[0] ?? null);
    else if (result.kind !== 'failed')
      recorder.ok(client, operation.kind === 'compare-and-set' ? result.kind === 'written' : null);
    else if (mayHaveHappened(logged)) recorder.info(client);
    else recorder.fail(client);
  }
  return recorder.history();
}

function callOf(operation: Operation): Call {
  const { kind, key } = operation;
  if (operation.kind === 'compare-and-set') return { f: 'cas', key, value: [operation.expected, operation.value] };
  return operation.kind === 'put' ? { f: kind, key, value: operation.value } : { f: kind, key };
}
