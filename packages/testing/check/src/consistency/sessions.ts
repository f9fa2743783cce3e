/**
 * Checks the four session guarantees of the Bayou system. They define which writes a replica must have when it serves a
 * read, and in which order.
 *
 * @paper Terry, Demers, Petersen, Spreitzer, Theimer, Welch: Session guarantees for weakly consistent replicated data
 * (1994)
 */

import type { Digraph } from '../graph/digraph.ts';
import { anyCycle } from '../graph/shortest-path.ts';
import type { Call, History } from '../history/history.ts';
import { unknownOption } from '../option.ts';
import type { Verdict } from '../report.ts';
import { type Accesses, accessesOf, describeAccess, THIN_AIR } from './accesses.ts';
import { DEMAND, demandsOf, OLDER, orderWrites, SESSION_GUARANTEES, type SessionGuarantee } from './session-order.ts';
import type { Violation } from './violation.ts';

/**
 * The kind of a session violation.
 *
 * - `ThinAirRead`: a read returned a value that no write produced.
 * - `InitialRead`: a read returned the initial value although it must have seen a write.
 * - `CyclicWrites`: the required order of writes has a cycle.
 */
export type SessionPattern = 'ThinAirRead' | 'InitialRead' | 'CyclicWrites';

/** A violation of one or more session guarantees. */
export interface SessionViolation extends Violation<SessionPattern> {
  /** A minimal set of guarantees that cannot all hold. Empty if no guarantee is involved, as for `ThinAirRead`. */
  readonly guarantees: readonly SessionGuarantee[];
}

/** Options for `checkSessions`. */
export interface SessionOptions {
  /** The guarantees to check. @default SESSION_GUARANTEES */
  readonly guarantees?: readonly SessionGuarantee[];
  /** The value of a key before the first write. @default null */
  readonly initial?: unknown;
}

/** The result of `checkSessions`. */
export interface SessionResult {
  /** `illegal` if there is at least one violation. */
  readonly verdict: Exclude<Verdict, 'unknown'>;
  /** One violation for each minimal set of guarantees that the history contradicts. */
  readonly violations: readonly SessionViolation[];
}

/**
 * Checks whether some order of all writes explains a history under the given session guarantees.
 *
 * A history can violate a set of guarantees without violating any single one. For example, reading an older value after
 * a newer one violates monotonic reads only if writes are also monotonic. The result therefore lists minimal violated
 * sets. All four guarantees together are equivalent to causal convergence.
 *
 * @throws TROUPE_ACCESS_UNKNOWN if an operation is not `read`, `get`, `write` or `put`.
 * @throws TROUPE_WRITES_NOT_DISTINCT if a write repeats a value or writes the initial value.
 * @throws TROUPE_CHECK_OPTIONS if a guarantee is unknown.
 * @example
 * const { verdict } = checkSessions(recorder.history(), { guarantees: ['read-your-writes'] });
 */
export function checkSessions(history: History<Call>, options: SessionOptions = {}): SessionResult {
  const guarantees = options.guarantees ?? SESSION_GUARANTEES;
  for (const guarantee of guarantees) {
    if (!SESSION_GUARANTEES.includes(guarantee)) throw unknownOption('guarantees', SESSION_GUARANTEES, guarantee);
  }
  const accesses = accessesOf(history, options.initial ?? null);
  const violations: SessionViolation[] = [];
  const thinAir = accesses.accesses.find(({ from }) => from === THIN_AIR);
  if (thinAir !== undefined) {
    const explanation = `${describeAccess(thinAir)}, but no operation wrote that value`;
    violations.push({ name: 'ThinAirRead', guarantees: [], operations: [thinAir.operation], because: [], explanation });
  }
  violations.push(...smallestContradictions(accesses, guarantees));
  return { verdict: violations.length === 0 ? 'ok' : 'illegal', violations };
}

function smallestContradictions(accesses: Accesses, guarantees: readonly SessionGuarantee[]): SessionViolation[] {
  if (contradiction(accesses, guarantees) === undefined) return [];
  const found: SessionViolation[] = [];
  for (const some of subsets(guarantees)) {
    if (found.some((smaller) => smaller.guarantees.every((guarantee) => some.includes(guarantee)))) continue;
    const violation = contradiction(accesses, some);
    if (violation !== undefined) found.push(violation);
  }
  return found;
}

/** Returns all subsets, smallest first. */
function subsets<T>(all: readonly T[]): T[][] {
  let some: T[][] = [[]];
  for (const each of all) some = [...some, ...some.map((others) => [...others, each])];
  return some.sort((a, b) => a.length - b.length);
}

function contradiction(accesses: Accesses, guarantees: readonly SessionGuarantee[]): SessionViolation | undefined {
  const asked = new Set(guarantees);
  const demands = demandsOf(accesses, asked);
  const cyclicDemands = cycle(accesses, demands.build());
  if (cyclicDemands !== undefined) return { ...cyclicDemands, guarantees };
  const { graph, ignored } = orderWrites(accesses, demands, asked);
  if (ignored !== undefined) return { ...initialRead(accesses, ignored.write, ignored.read), guarantees };
  const cyclicWrites = cycle(accesses, graph);
  return cyclicWrites === undefined ? undefined : { ...cyclicWrites, guarantees };
}

function initialRead({ accesses }: Accesses, write: number, read: number): Violation<SessionPattern> {
  const [earlier, later] = [accesses[write]!, accesses[read]!];
  const because = `the replica that served it must have seen that ${describeAccess(earlier)}`;
  return {
    name: 'InitialRead',
    operations: [earlier.operation, later.operation],
    because: [because],
    explanation: `${describeAccess(later)}, the initial value, but ${because}`,
  };
}

/** Describes a cycle, if there is one. Omits the auxiliary nodes, which are not accesses. */
function cycle({ accesses }: Accesses, graph: Digraph): Violation<SessionPattern> | undefined {
  const edges = anyCycle(graph, DEMAND | OLDER);
  if (edges === undefined) return undefined;
  const isAccess = (edge: number) => graph.targets[edge]! < accesses.length;
  const start = edges.findIndex(isAccess) + 1;
  const steps: { to: number; read: number }[] = [];
  for (const edge of [...edges.slice(start), ...edges.slice(0, start)]) {
    if (isAccess(edge)) steps.push({ to: graph.targets[edge]!, read: graph.labels[edge]! });
  }
  const because = steps.map(({ to, read }, at) => {
    const earlier = describeAccess(accesses[steps.at(at - 1)!.to]!);
    const later = describeAccess(accesses[to]!);
    if (read === -1) return `${earlier}, which had to take effect before ${later}`;
    return `${earlier} before ${later}, since ${describeAccess(accesses[read]!)} and must have seen both`;
  });
  return {
    name: 'CyclicWrites',
    operations: steps.map(({ to }) => accesses[to]!.operation),
    because,
    explanation: `The required order of writes has a cycle: ${because.join('; ')}`,
  };
}
