/** Draws random workflow functions, as data. Every name is unique in the run of the simulation. */

export interface Step {
  readonly kind: 'step';
  readonly name: string;
  readonly ticks: number;
  /** A flaky step fails once, and a broken one in every attempt. */
  readonly trouble: 'none' | 'flaky' | 'broken' | 'rejected';
}

export type Leaf =
  | Step
  | { readonly kind: 'sleep' | 'wait'; readonly name: string; readonly ticks: number }
  | { readonly kind: 'child'; readonly name: string; readonly program: Program };

export type Operation =
  | Leaf
  | { readonly kind: 'random' }
  | { readonly kind: 'sequence' | 'all'; readonly parts: readonly Operation[] }
  | { readonly kind: 'Promise.race' | 'flow.race'; readonly parts: readonly Leaf[] };

export interface Program {
  /** The id of its run. */
  readonly name: string;
  /** The run continues as new after each of these but the last. */
  readonly generations: readonly Operation[];
  /** Whether the function throws in the end. */
  readonly fails: boolean;
}

const DEPTH_MAX = 3;
const PARTS_MAX = 3;
const TICKS = [0, 0, 20, 150, 600];

export class ProgramGenerator {
  /** The run and the name of each wait. */
  readonly waits: (readonly [id: string, event: string])[] = [];
  readonly programs: Map<string, Program> = new Map();
  readonly #choose: (label: string, n: number) => number;
  #names = 0;

  constructor(choose: (label: string, n: number) => number) {
    this.#choose = choose;
  }

  program(depth = 0): Program {
    const name = this.#name('run');
    const length = this.#pick('generations', [1, 1, 1, 2]);
    const generations = Array.from({ length }, (): Operation => {
      return { kind: 'sequence', parts: this.#several(() => this.#operation(name, depth + 1)) };
    });
    const program = { name, generations, fails: this.#choose('run fails', 3) === 2 };
    this.programs.set(name, program);
    return program;
  }

  #operation(id: string, depth: number): Operation {
    const kinds = ['leaf', 'leaf', 'random', 'flow.race', 'Promise.race', 'all', 'all', 'sequence'] as const;
    const kind = depth >= DEPTH_MAX ? 'leaf' : this.#pick('operation', kinds);
    if (kind === 'leaf') return this.#leaf(id, depth);
    if (kind === 'random') return { kind };
    if (kind === 'all' || kind === 'sequence')
      return { kind, parts: this.#several(() => this.#operation(id, depth + 1)) };
    const parts = this.#several(() => this.#leaf(id, depth));
    return { kind: parts.some((part) => part.kind === 'wait') ? 'flow.race' : kind, parts };
  }

  #leaf(id: string, depth: number): Leaf {
    const last = depth < DEPTH_MAX ? 'child' : 'step';
    const kind = this.#pick('leaf', ['step', 'step', 'step', 'step', 'sleep', 'wait', last] as const);
    const name = this.#name(kind);
    if (kind === 'child') return { kind, name, program: this.program(depth + 1) };
    const ticks = this.#pick('duration', TICKS);
    if (kind === 'wait') this.waits.push([id, name]);
    if (kind !== 'step') return { kind, name, ticks: ticks + 1 };
    return {
      kind,
      name,
      ticks,
      trouble: this.#pick('trouble', ['none', 'none', 'none', 'flaky', 'broken', 'rejected']),
    };
  }

  #several<T>(make: () => T): T[] {
    return Array.from({ length: 2 + this.#choose('parts', PARTS_MAX - 1) }, make);
  }

  #name(kind: string): string {
    return `${kind}-${++this.#names}`;
  }

  #pick<const T>(label: string, values: readonly T[]): T {
    return values[this.#choose(label, values.length)] as T;
  }
}
