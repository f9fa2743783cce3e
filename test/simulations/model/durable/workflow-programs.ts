/** Workflows that perform a list of instructions, and the generator of such lists. */
import { defineWorkflow, type Flow, type StepAttempt, StepRejection, type Workflow } from '@troupe/workflow';
import { codeOf, type Run } from '../run.ts';
import { currentRun } from '../simulation.ts';
import { nextMiddle, REQUESTED, ROUND } from './part.ts';

/**
 * A `flaky` step fails once. A `stalled` step saves a checkpoint and times out, and its next attempt returns the
 * checkpoint. The function catches the errors of `rejected` and `broken` steps. A `buggy` step and the compensation of a
 * `sticky` one fail until the run is repaired.
 */
export type StepKind = 'step' | 'flaky' | 'stalled' | 'rejected' | 'broken' | 'buggy' | 'sticky';

export type Instruction = { readonly name: string } & (
  | { readonly kind: StepKind | 'sleep' | 'version' | 'continue' | 'fail' | 'bug' | 'wrong argument' }
  | { readonly kind: 'wait' | 'timed wait' | 'race' | 'timed race'; readonly event: string }
  | { readonly kind: 'child' | 'detached'; readonly program: Program }
);

export interface Program {
  readonly instructions: readonly Instruction[];
  /** The results of earlier generations. */
  readonly trace: readonly string[];
  readonly tenant: string;
  /** The length of the padding in the output. */
  readonly padding: number;
}

/** What the steps do outside the workflows, and what an operator has changed there. */
export class Outside {
  /** The steps and compensations that have succeeded, as `id/name`. */
  readonly effects: Set<string> = new Set();
  /** The instructions that no longer fail, as `id/name`. */
  readonly repaired: Set<string> = new Set();
}

export const outsides: WeakMap<Run, Outside> = new WeakMap();
const outside = (): Outside => outsides.get(currentRun()) as Outside;

export const EVENTS: readonly string[] = ['x', 'y'];
export const LIMIT = 2;
/** A run expires in the middle of the round after its end. */
const retention = ROUND + 50_000;
const RETRY = { attempts: 2, backoff: { min: 10, max: 10 } };

export const Free: Workflow<Program, string> = defineWorkflow(import.meta, 'Free', interpret, { retention });
export const Limited: Workflow<Program, string> = defineWorkflow(import.meta, 'Limited', interpret, {
  retention,
  concurrency: { limit: LIMIT, key: ({ tenant }) => tenant },
});

export const outputOf = ({ padding }: Program, trace: readonly string[]): string => `[${trace}]${' '.repeat(padding)}`;

async function interpret(flow: Flow, program: Program): Promise<string> {
  const trace = [...program.trace];
  for (const [index, instruction] of program.instructions.entries()) {
    if (instruction.kind === 'continue')
      return await flow.continueAsNew({ ...program, instructions: program.instructions.slice(index + 1), trace });
    // A turn that parks its run is discarded, so these get a turn of their own.
    if (instruction.kind === 'bug' || instruction.kind === 'wrong argument') await flow.sleep(1);
    trace.push(String(await perform(flow, instruction)));
    flow.setProgress(trace);
  }
  return outputOf(program, trace);
}

function perform(flow: Flow, instruction: Instruction): unknown {
  const { kind, name } = instruction;
  const path = `${flow.id}/${name}`;
  const delay = nextMiddle(flow.now()) - flow.now();
  const compensate = ({ result }: { readonly result: string | undefined }): void => {
    if (kind === 'sticky') mustBeRepaired(path);
    outside().effects.add(`${path} undone: ${result?.trim()}`);
  };
  switch (kind) {
    case 'sleep':
      return flow.sleep(delay);
    case 'version':
      return flow.version(name, 2);
    case 'fail':
      throw new StepRejection(REQUESTED);
    case 'bug':
      return mustBeRepaired(path);
    case 'wrong argument':
      return flow.version(name, outside().repaired.has(path) ? 2 : -1);
    case 'wait':
      return flow.waitFor(instruction.event);
    case 'timed wait':
      return flow.waitFor(instruction.event, { timeout: delay }).catch(codeOf);
    case 'race':
      return flow.race(EVENTS.map((event) => flow.waitFor(event).then(String)));
    case 'timed race':
      return flow.race([flow.waitFor(instruction.event), flow.sleep(delay)]);
    case 'child':
      return flow.child(name, Free, instruction.program, { id: name, compensate }).then((text) => text.trim(), codeOf);
    case 'detached':
      return flow.begin(name, Free, instruction.program, { id: name }).catch(codeOf);
    default: {
      const options = { retry: RETRY, compensationRetry: RETRY, compensate, heartbeatTimeout: 100 };
      const step = flow.step<Promise<string>>(name, (context) => attempt(instruction, path, context), options);
      return kind === 'buggy' ? step : step.catch(({ message }: Error) => message);
    }
  }
}

function mustBeRepaired(path: string): void {
  if (!outside().repaired.has(path)) throw new TypeError(REQUESTED);
}

async function attempt({ kind, name }: Instruction, path: string, context: StepAttempt): Promise<string> {
  if (kind === 'rejected') throw new StepRejection(REQUESTED);
  if (kind === 'broken' || (kind === 'flaky' && context.attempt === 1)) throw new Error(REQUESTED);
  if (kind === 'buggy') mustBeRepaired(path);
  if (kind === 'stalled' && context.attempt === 1) {
    await Promise.all([context.heartbeat('outdated'), context.heartbeat(name)]);
    await context.ctx.sleep(ROUND);
  }
  for (let beats = kind === 'stalled' ? 2 : 0; beats > 0; beats--)
    await Promise.all([context.heartbeat(), context.ctx.sleep(60)]);
  outside().effects.add(path);
  return kind === 'stalled' ? String(context.checkpoint) : name;
}

const UNTIMED = [
  ...(['step', 'step', 'flaky', 'stalled', 'rejected', 'broken', 'buggy', 'sticky', 'wait', 'wait', 'race'] as const),
  ...(['version', 'continue', 'fail', 'bug', 'wrong argument'] as const),
];
const TIMED = [...UNTIMED, 'sleep', 'timed wait', 'timed race'] as const;
const KINDS = { Limited: UNTIMED, child: TIMED, Free: [...TIMED, 'child', 'child', 'child', 'detached'] } as const;

/** Limited runs have no timers, because two that end together would compete for a slot. */
export function newProgram(run: Run, role: keyof typeof KINDS): Program {
  const instructions = run.several(role === 'child' ? 3 : 6, (): Instruction => {
    const kind = run.pick('instruction', KINDS[role]);
    const name = `${kind}-${run.nextId()}`;
    if (kind === 'child' || kind === 'detached') return { kind, name, program: newProgram(run, 'child') };
    return { kind, name, event: run.pick('event', EVENTS) };
  });
  const padding = run.oneIn(role === 'child' ? 5 : 30, 'large output')
    ? run.pick('length', [270_000, 270_000, 1_100_000])
    : 0;
  return { instructions, trace: [], tenant: run.pick('tenant', ['p', 'q', 'r']), padding };
}
