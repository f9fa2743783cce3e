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
  readonly isFromSharedMemory?: boolean;
}

/** A complete scan of the store. */
export interface Listing {
  readonly keys: readonly string[];
  readonly began: number;
  readonly ended: number;
}

/** An acknowledged addition to a set, or a delete that may have removed these elements. */
export interface SetChange {
  readonly key: string;
  readonly kind: 'add' | 'delete';
  readonly elements: readonly string[];
}

export interface Report {
  readonly log: readonly Logged[];
  readonly listings: readonly Listing[];
  readonly setChanges: readonly SetChange[];
  /** The final elements of each set. */
  readonly sets: ReadonlyMap<string, readonly string[]>;
  readonly replicas: number;
  readonly isSloppy: boolean;
  readonly hasSiblings: boolean;
  /** Whether the run destroys the data of members, one at a time. A write with W = 1 may then be lost. */
  readonly losesData: boolean;
}

/** The client that reads every key after the replicas have converged. */
export const AUDITOR = -1;
/** The client that deletes keys when there are too many. */
export const EVICTOR = -2;
/** Keys with this prefix are never deleted, because the register checkers need a distinct value for every write. */
export const REGISTER = 'register-';

/** A time to live up to this one ends during the run. A longer one does not. */
export const SHORT_TTL_MAX = 60;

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
  'a write wins over every write that was acknowledged before it began': (report) =>
    checkFreshReads(inRealTimeOrder(report), (read) => findReplaced(read) ?? findLost(read)),
  'a value that has expired does not return': ({ log }) => {
    for (const put of log.filter((logged) => expiresSoon(logged) && isAcknowledged(logged))) {
      const { key, level } = put.operation;
      const reads = log.filter((it) => it.operation.key === key && it.result.kind === 'read' && it.began > put.ended);
      const isSeen = ({ result }: Logged): boolean => result.kind === 'read' && result.values.includes(`v${put.began}`);
      const goneAt = reads.find((read) => read.operation.level === level && !isSeen(read))?.ended ?? Infinity;
      if (reads.some((read) => read.began > goneAt && isSeen(read))) return `v${put.began} of ${key} returned`;
    }
    return true;
  },
  'a scan lists every stored key once, and no deleted key': checkListings,
  'a set keeps every element that no delete has seen': ({ setChanges, sets }) => {
    const deleted = new Set(setChanges.flatMap(({ kind, elements }) => (kind === 'delete' ? elements : [])));
    for (const { key, kind, elements } of setChanges) {
      const lost = elements.find((element) => !deleted.has(element) && !sets.get(key)?.includes(element));
      if (kind === 'add' && lost !== undefined) return `${key} lacks ${lost}, whose addition was acknowledged`;
    }
    return true;
  },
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

export function expiresSoon({ operation }: Logged): boolean {
  return operation.kind === 'put' && (operation.ttl ?? Infinity) <= SHORT_TTL_MAX;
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

/** Makes each write to a majority replace those that were acknowledged before it began, by any client. */
function inRealTimeOrder(report: Report): Report {
  if (report.hasSiblings) return report;
  const isOrdered = ({ operation: { kind, level, n, w } }: Logged): boolean => {
    if (kind === 'get' || level === 'weak' || level === 'strong' || n !== undefined) return false;
    if (level === 'causal' || level === 'read-your-writes') return true;
    // Under faults, a sloppy write may reach only fallbacks.
    return !report.isSloppy && 2 * (w ?? report.replicas) > report.replicas;
  };
  const acknowledged = report.log.filter((write) => isOrdered(write) && isAcknowledged(write));
  const log = report.log.map((write) => {
    if (!isOrdered(write)) return write;
    const earlier = acknowledged.filter((it) => it.operation.key === write.operation.key && it.ended < write.began);
    return { ...write, replaces: [...write.replaces, ...earlier.map(({ began }) => began)] };
  });
  return { ...report, log };
}

/** Checks the keys at the levels whose writes reach a majority. */
function checkListings(report: Report): true | string {
  const { hasSiblings, listings } = report;
  const isChecked = (it: Logged): boolean =>
    mayHaveHappened(it) && ['causal', 'read-your-writes'].includes(it.operation.level);
  const byKey = Map.groupBy(inRealTimeOrder(report).log.filter(isChecked), ({ operation }) => operation.key);
  for (const { keys, began, ended } of listings) {
    if (new Set(keys).size < keys.length) return `a scan repeated a key: ${keys.join(', ')}`;
    for (const [key, all] of byKey) {
      const writes = new Map(all.filter((write) => write.began < ended).map((write) => [write.began, write]));
      const settled = all.filter((write) => isAcknowledged(write) && write.ended < began);
      const mayBeLive = (put: Logged): boolean => put.operation.kind === 'put' && !isReplacedBy(settled, put);
      if (keys.includes(key)) {
        if (!writes.values().some(mayBeLive)) return `a scan listed ${key} after its delete`;
        continue;
      }
      const problem = findLost({ values: [], writes, settled, hasSiblings });
      if (problem !== undefined) return `a scan omitted ${key}, but ${problem}`;
    }
  }
  return true;
}

function isReplacedBy(others: Iterable<Logged>, write: Logged): boolean {
  return [...others].some(({ replaces }) => replaces.includes(write.began));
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
  const puts = settled.filter(({ operation }) => operation.kind === 'put');
  let lost: Logged | undefined;
  if (hasSiblings) {
    lost = puts.find((put) => !values.includes(putValue(put.operation)) && !isReplacedBy(writes.values(), put));
  } else if (values.length === 0) {
    // Any concurrent write can be the last writer, so only an empty read shows a loss here.
    const isDeleted = [...writes.values()].some(
      (write) => (write.operation.kind === 'delete' || expiresSoon(write)) && !isReplacedBy(settled, write),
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
