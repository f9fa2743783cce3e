/** Workflow functions and their deployments, as data. The interpreter runs them, and the reference predicts them. */

/** What one start of a step or a compensation does. It sends a heartbeat between two pauses. */
export interface Behaviour {
  readonly pauses: readonly number[];
  readonly savesCheckpoints: boolean;
  /** Whether it throws immediately after a checkpoint that it has not awaited. */
  readonly failsDuringSave?: boolean;
  readonly outcome: 'result' | 'error' | 'large error' | 'rejection' | 'unstorable' | 'calls flow' | 'stray rejection';
  /** Whether it returns a result after it was given up. */
  readonly ignoresAbort: boolean;
}

export interface Work {
  /** By the number of earlier starts. The last one repeats. */
  readonly behaviours: readonly Behaviour[];
  readonly attempts: number;
  /** The first delay between attempts, which then doubles. */
  readonly backoff: number;
}

/** A part of the code that some deployments lack. */
export interface Changing {
  readonly absentIn?: readonly number[];
}

export interface Call extends Changing {
  readonly kind: 'step' | 'sleep' | 'wait' | 'child' | 'random';
  /** The variable that holds its promise. */
  readonly variable: string;
  readonly name: string;
  /** The delay of a sleep, or the timeout of a wait or a step. */
  readonly ticks?: number | undefined;
  readonly heartbeatTimeout?: number | undefined;
  readonly action?: Work;
  readonly undo?: (Work & Changing) | undefined;
  readonly result?: string;
  readonly child?: { readonly input: Input; readonly id: string | undefined; readonly isDetached: boolean };
}

export interface Join extends Changing {
  readonly kind: 'join';
  readonly by: 'await' | 'flow.race' | 'race' | 'any' | 'all' | 'allSettled';
  readonly members: readonly { readonly variable: string; readonly callback?: Callback }[];
  readonly onError: 'catch' | 'throw' | 'wrap';
}

export type Callback = 'then' | 'both' | 'catch' | 'finally' | undefined;

export type Statement = Changing &
  (
    | { readonly kind: 'reject' | 'bug' | 'await other' | 'unknown child' | 'invalid race' | 'large progress' }
    /** Another async function awaits the variable. */
    | { readonly kind: 'observe'; readonly variable: string }
    /** `latest` is by deployment. */
    | { readonly kind: 'version'; readonly name: string; readonly latest: readonly number[]; readonly guarded: Call }
    | { readonly kind: 'continue'; readonly input: Input }
    | { readonly kind: 'return'; readonly output: string }
  );

export type Instruction = Call | Join | Statement;

export interface Input {
  /** An index into the programs of the workflow. */
  readonly program: number;
  readonly tenant: string;
  /** Describes a further value in the input: see `inputs.ts`. */
  readonly shape: readonly number[];
}

export interface Deployment {
  readonly index: number;
  /** Whether the store can have an index by status. */
  readonly acceptsAnyType: boolean;
}

/** The options of a workflow in one deployment. */
export interface Settings {
  readonly retention: number;
  readonly limit: number;
  readonly limitPerKey: number;
  /** The tenant for which `concurrency.key` returns no string. */
  readonly invalidTenant: string | undefined;
  readonly parkOnError: boolean | undefined;
}

export const DEPLOYMENTS = 6;
/** How long `await other` waits. */
export const OTHER_TICKS = 3;
/** The limits that the manual lists. */
export const LIMITS: Readonly<Record<'input' | 'result', number>> = { input: 2 ** 18, result: 2 ** 22 + 2 ** 10 };

export const isPresent = (part: Changing | undefined, { index }: Deployment): boolean =>
  part !== undefined && !part.absentIn?.includes(index);

export const isCall = (instruction: Instruction): instruction is Call =>
  'variable' in instruction && 'name' in instruction;

/** A text such as `result+300000` represents a value with that encoded size. */
export const sizeOf = (text: string | undefined): number => Number(text?.split('+')[1] ?? 0);

/** Returns the behaviour for a start of the work, and counts that start. */
export function nextBehaviour(starts: Map<string, number>, key: string, { behaviours }: Work): Behaviour {
  const count = starts.get(key) ?? 0;
  starts.set(key, count + 1);
  return behaviours[Math.min(count, behaviours.length - 1)] as Behaviour;
}
