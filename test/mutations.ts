/** Injected bugs that mutate modules as they load, so that the shipped code needs no hook for them. */
import { registerHooks } from 'node:module';
import { currentProcess } from '@troupe/actors/host';

/**
 * Replaces every occurrence of an expression. To select one occurrence, add the text around it, and enclose the
 * expression in « and ».
 */
type Mutation = readonly [expression: string, replacement: string, imports?: string];

type Main = (process: never) => unknown;

export interface MutationBug {
  readonly id: string;
  readonly what: string;
  /** Must be called before the mutated modules are imported. */
  readonly prepare: () => void;
  /** Returns a simulation whose processes have the bug. Other code in the thread keeps its behaviour. */
  readonly inject: <S extends { readonly processes: Readonly<Record<string, Main>> }>(simulation: S) => S;
}

/** The bug of each simulated process, by its launcher. */
const faulty = new WeakMap<object, string>();
const launcher = (): object => currentProcess()?.launcher as object;

/** Mutated modules call this to choose between an expression and its replacement. */
export const hasBug = (id: string): boolean => faulty.get(launcher()) === id;

const IMPORT = `import { hasBug as $hasBug } from ${JSON.stringify(import.meta.url)};`;

/** @param mutations by the path of each module, such as `raft/src/core/raft.ts` */
export function mutationBug(id: string, what: string, mutations: Readonly<Record<string, Mutation>>): MutationBug {
  const unapplied = new Set(Object.keys(mutations));
  const prepare = (): void =>
    void registerHooks({
      load(url, context, next) {
        const loaded = next(url, context);
        const path = /[^/]+\/src\/.*/.exec(url.split('/packages/').at(-1) as string)?.[0] ?? '';
        const mutation = mutations[path];
        const source = mutation && mutate(String(loaded.source), id, mutation);
        if (source === undefined) return loaded;
        unapplied.delete(path);
        return { ...loaded, source };
      },
    });
  const withBug =
    (main: Main): Main =>
    (process) => {
      faulty.set(launcher(), id);
      return main(process);
    };
  const inject: MutationBug['inject'] = (simulation) => {
    if (unapplied.size > 0)
      throw new Error(
        `The bug ${id} did not mutate ${[...unapplied].join(', ')}. Update its expression, or call prepare() before that module loads.`,
      );
    const processes = Object.entries(simulation.processes).map(([name, main]) => [name, withBug(main)]);
    return { ...simulation, processes: Object.fromEntries(processes) };
  };
  return { id, what, prepare, inject };
}

/** Returns `undefined` if the source lacks the expression. Line numbers stay the same. */
function mutate(source: string, id: string, [pattern, replacement, imports = '']: Mutation): string | undefined {
  const [before, expression, after] = pattern.includes('«') ? pattern.split(/[«»]/) : ['', pattern, ''];
  const parts = source.split(`${before}${expression}${after}`);
  if (parts.length === 1) return undefined;
  const mutated = parts.join(`${before}($hasBug('${id}') ? (${replacement}) : (${expression}))${after}`);
  return mutated + (source.includes(IMPORT) ? '' : IMPORT) + imports;
}
