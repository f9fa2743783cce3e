/**
 * Checks causal consistency in polynomial time by searching for "bad patterns". A history of reads and distinct writes
 * is consistent if and only if it contains none of them.
 *
 * @paper Bouajjani, Enea, Guerraoui, Hamza: On verifying causal consistency (POPL 2017), tables 2 and 3
 */

import { type Digraph, DigraphBuilder } from '../graph/digraph.ts';
import { anyCycle, PathFinder } from '../graph/shortest-path.ts';
import type { Call, History } from '../history/history.ts';
import { unknownOption } from '../option.ts';
import type { Verdict } from '../report.ts';
import { type Accesses, accessesOf, describeAccess, INITIAL, THIN_AIR } from './accesses.ts';
import { VectorClocks, WriteIndex } from './causal-order.ts';
import type { Violation } from './violation.ts';

/**
 * The variants of causal consistency that `checkCausal` supports.
 *
 * - `causal-consistency`: a read never returns a value that was overwritten in its causal past.
 * - `causal-convergence`: causal consistency, and all processes order concurrent writes identically.
 * - `causal-memory`: causal consistency, and each process keeps to one order of concurrent writes.
 */
export const CAUSAL_LEVELS = ['causal-consistency', 'causal-convergence', 'causal-memory'] as const;

/** One of `CAUSAL_LEVELS`. */
export type CausalLevel = (typeof CAUSAL_LEVELS)[number];

/**
 * The name of a bad pattern from Bouajjani et al. (POPL 2017). CO is the causal order, CF the conflict relation between
 * writes, and HB the happened-before order of one process.
 */
export type CausalPattern =
  'ThinAirRead' | 'CyclicCO' | 'WriteCOInitRead' | 'WriteCORead' | 'CyclicCF' | 'WriteHBInitRead' | 'CyclicHB';

/** Options for `checkCausal`. */
export interface CausalOptions {
  /** The variant to check. @default 'causal-consistency' */
  readonly level?: CausalLevel;
  /** The value of a key before the first write. @default null */
  readonly initial?: unknown;
}

/** The default options of `checkCausal`. */
export const CAUSAL_DEFAULTS = {
  level: 'causal-consistency',
  initial: null,
} as const satisfies Required<CausalOptions>;

/** The result of `checkCausal`. */
export interface CausalResult {
  /** `illegal` if there is at least one violation. */
  readonly verdict: Exclude<Verdict, 'unknown'>;
  /** The variant that was checked. */
  readonly level: CausalLevel;
  /** The first occurrence of each pattern found. A cycle in the causal order (`CyclicCO`) ends the search. */
  readonly violations: readonly Violation<CausalPattern>[];
}

const PROGRAM = 1;
const READS_FROM = 2;
/** An order between two writes that a read implies. The edge's label is the index of that read. */
const CONFLICT = 4;
const ALL = PROGRAM | READS_FROM | CONFLICT;

/**
 * Checks a history of reads and writes for causal consistency.
 *
 * Operations must be `read`, `get`, `write` or `put`, and every write to a key must use a distinct value.
 *
 * @throws TROUPE_ACCESS_UNKNOWN if the history contains another kind of operation.
 * @throws TROUPE_WRITES_NOT_DISTINCT if a write repeats a value or writes the initial value.
 * @throws TROUPE_CHECK_UNDECIDED if the causal order does not fit in memory.
 * @throws TROUPE_CHECK_OPTIONS if `level` is unknown.
 * @example
 * const { verdict, violations } = checkCausal(recorder.history(), { level: 'causal-convergence' });
 * for (const { explanation } of violations) console.log(explanation);
 */
export function checkCausal(history: History<Call>, options: CausalOptions = {}): CausalResult {
  const { level = CAUSAL_DEFAULTS.level, initial = CAUSAL_DEFAULTS.initial } = options;
  if (!CAUSAL_LEVELS.includes(level)) throw unknownOption('level', CAUSAL_LEVELS, level);
  const violations = [...new CausalCheck(accessesOf(history, initial)).violations(level)];
  return { verdict: violations.length === 0 ? 'ok' : 'illegal', level, violations };
}

class CausalCheck {
  readonly #accesses: Accesses;

  constructor(accesses: Accesses) {
    this.#accesses = accesses;
  }

  *violations(level: CausalLevel): Generator<Violation<CausalPattern>> {
    const { accesses } = this.#accesses;
    const thinAir = accesses.find(({ from }) => from === THIN_AIR);
    if (thinAir !== undefined) {
      const explanation = `${describeAccess(thinAir)}, but no operation wrote that value`;
      yield { name: 'ThinAirRead', operations: [thinAir.operation], because: [], explanation };
    }
    const graph = this.#order([]);
    const cycle = this.#cycle(graph, 'CyclicCO');
    if (cycle !== undefined) return yield cycle;
    const clocks = new VectorClocks(this.#accesses, graph);
    const writes = new WriteIndex(this.#accesses);
    yield* this.#staleReads(graph, clocks, writes);
    if (level === 'causal-convergence') yield* this.#conflicts(clocks, writes);
    if (level === 'causal-memory') yield* this.#happenedBefore(graph, clocks, writes);
  }

  /** Builds the graph of the causal order, plus the given `[earlier, later, read]` conflict edges. */
  #order(conflicts: readonly (readonly [number, number, number])[]): Digraph {
    const { accesses } = this.#accesses;
    const out = new DigraphBuilder(accesses.length);
    accesses.forEach(({ previous, from }, number) => {
      if (previous >= 0) out.add(previous, number, PROGRAM);
      if (from >= 0) out.add(from, number, READS_FROM);
    });
    for (const [earlier, later, read] of conflicts) out.add(earlier, later, CONFLICT, read);
    return out.build();
  }

  /** Finds WriteCOInitRead and WriteCORead: the value that a read returned was overwritten in its causal past. */
  *#staleReads(graph: Digraph, clocks: VectorClocks, writes: WriteIndex): Generator<Violation<CausalPattern>> {
    const reported = new Set<CausalPattern>();
    const { accesses } = this.#accesses;
    for (const [read, { isWrite, key, from }] of accesses.entries()) {
      if (isWrite || from === THIN_AIR) continue;
      for (const write of writes.lastBefore(read, key, clocks)) {
        if (from !== INITIAL && !clocks.precedes(from, write)) continue;
        const name = from === INITIAL ? 'WriteCOInitRead' : 'WriteCORead';
        if (reported.has(name)) break;
        reported.add(name);
        yield this.#stale(name, graph, write, read);
        break;
      }
    }
  }

  #stale(name: CausalPattern, graph: Digraph, write: number, read: number): Violation<CausalPattern> {
    const { accesses } = this.#accesses;
    const { from } = accesses[read]!;
    const path = (a: number, b: number) =>
      new PathFinder(graph).find(a, b, ALL, new Int32Array(graph.nodes), graph.nodes)!;
    const edges = [...(from === INITIAL ? [] : path(from, write)), ...path(write, read)];
    const ends = [...(from === INITIAL ? [] : [from]), write, read];
    const because = edges.map((edge) => this.#because(graph, edge));
    const instead = from === INITIAL ? 'the initial value' : 'an overwritten value';
    return {
      name,
      operations: ends.map((number) => accesses[number]!.operation),
      because,
      explanation: `${describeAccess(accesses[read]!)}, ${instead}, though ${describeAccess(accesses[write]!)} precedes it: ${because.join('; ')}`,
    };
  }

  /** Finds CyclicCF: reads disagree about the order of concurrent writes. */
  *#conflicts(clocks: VectorClocks, writes: WriteIndex): Generator<Violation<CausalPattern>> {
    const conflicts: [number, number, number][] = [];
    this.#accesses.accesses.forEach(({ isWrite, key, from }, read) => {
      if (isWrite || from < 0) return;
      for (const write of writes.lastBefore(read, key, clocks)) if (write !== from) conflicts.push([write, from, read]);
    });
    const cycle = this.#cycle(this.#order(conflicts), 'CyclicCF');
    if (cycle !== undefined) yield cycle;
  }

  /** Finds WriteHBInitRead and CyclicHB. Checking the last access of each process covers its earlier ones too. */
  *#happenedBefore(graph: Digraph, clocks: VectorClocks, writes: WriteIndex): Generator<Violation<CausalPattern>> {
    const readsByChain: number[][] = Array.from({ length: this.#accesses.chains }, () => []);
    this.#accesses.accesses.forEach(({ isWrite, chain, from }, number) => {
      if (!isWrite && from !== THIN_AIR) readsByChain[chain]!.push(number);
    });
    const reported = new Set<CausalPattern>();
    for (const reads of readsByChain) {
      const violation = this.#oneProcess(graph, clocks, writes, reads);
      if (violation === undefined || reported.has(violation.name)) continue;
      reported.add(violation.name);
      yield violation;
    }
  }

  /** Adds the write orderings that one process's reads imply, until a fixed point or a violation is reached. */
  #oneProcess(
    causal: Digraph,
    causalClocks: VectorClocks,
    writes: WriteIndex,
    reads: readonly number[],
  ): Violation<CausalPattern> | undefined {
    const { accesses } = this.#accesses;
    const conflicts: [number, number, number][] = [];
    for (let graph = causal, clocks = causalClocks; ; clocks = new VectorClocks(this.#accesses, graph)) {
      const known = conflicts.length;
      for (const read of reads) {
        const { key, from } = accesses[read]!;
        for (const write of writes.lastBefore(read, key, clocks)) {
          if (from === INITIAL) return this.#stale('WriteHBInitRead', graph, write, read);
          if (write !== from && !clocks.precedes(write, from)) conflicts.push([write, from, read]);
        }
      }
      if (conflicts.length === known) return undefined;
      graph = this.#order(conflicts);
      const cycle = this.#cycle(graph, 'CyclicHB');
      if (cycle !== undefined) return cycle;
    }
  }

  /** Returns a violation for a short cycle, or undefined if the graph is acyclic. */
  #cycle(graph: Digraph, name: CausalPattern): Violation<CausalPattern> | undefined {
    const edges = anyCycle(graph, ALL);
    if (edges === undefined) return undefined;
    const because = edges.map((edge) => this.#because(graph, edge));
    const operations = edges.map((edge) => this.#accesses.accesses[graph.sources[edge]!]!.operation);
    const explanation = `The operations form a cycle: ${because.join('; ')}`;
    return { name, operations, because, explanation };
  }

  #because({ sources, targets, kinds, labels }: Digraph, edge: number): string {
    const { accesses } = this.#accesses;
    const from = describeAccess(accesses[sources[edge]!]!);
    const to = describeAccess(accesses[targets[edge]!]!);
    if (kinds[edge] !== CONFLICT) return `${from} before ${to}`;
    return `${from} before ${to}, since both were visible when ${describeAccess(accesses[labels[edge]!]!)}`;
  }
}
