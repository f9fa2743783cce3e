/**
 * Tasks: stateless, CPU-intensive functions that run in the compute pool. Like actors, they are identified by module
 * URL and name.
 */

import { reserveName } from '../definition/definition-names.ts';
import { described, optionInvalid } from '../diagnostics/option.ts';
import { actorError, OF_ANOTHER_COPY } from '../errors.ts';

declare const types: unique symbol;

/** A task, as returned by `defineTask`. Pass it to `ctx.compute` or `system.compute`. */
export interface Task<I, O> {
  /** The name given to `defineTask`. */
  readonly name: string;
  /** The URL of the module that contains the task. */
  readonly url: string;
  /** `url#name`, which identifies the task in every thread. */
  readonly key: string;
  readonly [types]?: (input: I) => O;
}

// biome-ignore lint/suspicious/noExplicitAny: any task at all
export type AnyTask = Task<any, any>;

/** Options of `ctx.compute`. */
export interface TaskOptions {
  /**
   * How long this task may run, in milliseconds, or false for no limit.
   *
   * @default the system's `compute.hangTimeout`
   */
  readonly hangTimeout?: number | false;
}

/** Options of `system.compute`. */
export interface ComputeOptions extends TaskOptions {
  /** Cancels the task, which then rejects with TROUPE_COMPUTE_CANCELLED. */
  readonly signal?: AbortSignal;
}

/** The arguments of `system.compute` after the task: the input, and then the options. */
export type TaskArguments<I, Options = ComputeOptions> = unknown extends I
  ? [input?: undefined, options?: Options]
  : undefined extends I
    ? [input?: I, options?: Options]
    : [input: I, options?: Options];

/** The arguments of `ctx.compute` after the task. The input is optional if the task takes none. */
export type TaskInput<I> = TaskArguments<I, TaskOptions>;

type Run = (input: unknown) => unknown;

class DefinedTask implements Task<unknown, unknown> {
  readonly name: string;
  readonly url: string;
  readonly key: string;
  readonly run: Run;

  constructor(url: string, name: string, run: Run) {
    this.name = name;
    this.url = url;
    this.key = `${url}#${name}`;
    this.run = run;
  }
}

const tasks = new Map<string, DefinedTask>();

/**
 * Defines a task: a stateless, CPU-intensive function that runs in the compute pool.
 *
 * Call it at the top level of a module and export the result. The pool's threads import the module and look the task up
 * by `name`, so the function can use only its input and what the module itself defines or imports.
 *
 * @param meta The module's `import.meta`.
 * @param name A name that is unique within the module.
 * @param run The function. Its input and result are copied between threads, and cannot contain refs.
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE
 * @example
 * ```ts
 * export const sum = defineTask(import.meta, 'sum', (numbers: number[]) => numbers.reduce((a, b) => a + b, 0));
 *
 * // In another module:
 * console.log(await system.compute(sum, [1, 2, 3]));
 * ```
 */
export function defineTask<I, O>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  run: (input: I) => O,
): Task<I, Awaited<O>> {
  const { url } = meta;
  const key = `${url}#${name}`;
  if (typeof url !== 'string' || url === '' || typeof name !== 'string' || name === '' || typeof run !== 'function') {
    throw actorError(
      'TROUPE_DEFINITION_INVALID',
      `Expected import.meta, a name and a function, got url ${String(url)}, name ${String(name)} and ${typeof run}, for a task. In a bundle, use the plugin in 'troupe/bundler'.`,
    );
  }
  reserveName('task', url, name, meta);
  const task = new DefinedTask(url, name, run as Run);
  tasks.set(key, task);
  return task as unknown as Task<I, Awaited<O>>;
}

/** Converts a `hangTimeout` to milliseconds, or to Infinity for no limit. @throws TROUPE_OPTION_INVALID */
export function timeLimit(option: string, value: unknown): number {
  if (value === false) return Infinity;
  if (typeof value === 'number' && value > 0) return value;
  throw optionInvalid(option, 'a positive number of milliseconds, or false', value);
}

/** Returns the function of a task, if its module has been loaded in this thread. */
export const taskOf = (key: string): Run | undefined => tasks.get(key)?.run;

/** @throws TROUPE_DEFINITION_INVALID */
export function asTask(task: unknown): AnyTask {
  if (task instanceof DefinedTask) return task;
  const isAlike = typeof (task as Partial<DefinedTask> | null | undefined)?.run === 'function';
  throw actorError(
    'TROUPE_DEFINITION_INVALID',
    `Expected a task made by defineTask, got ${isAlike ? OF_ANOTHER_COPY : described(task)}.`,
  );
}
