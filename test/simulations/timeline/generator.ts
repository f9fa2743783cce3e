/** Draws the programs and the options of one workflow. */
import type { Run } from '../model/run.ts';
import { newShape } from './inputs.ts';
import {
  type Behaviour,
  type Call,
  type Changing,
  DEPLOYMENTS,
  type Deployment,
  type Input,
  type Instruction,
  type Join,
  LIMITS,
  type Settings,
  type Work,
} from './program.ts';

export const EVENTS: readonly string[] = ['x', 'y', 'z'];

/** Each workflow concentrates on a few features, so that these meet often (swarm testing). */
const THEMES = {
  steps: ['step', 'step', 'step', 'step', 'sleep', 'wait'],
  events: ['wait', 'wait', 'wait', 'wait', 'sleep', 'step'],
  races: ['wait', 'wait', 'sleep', 'sleep', 'step'],
  children: ['child', 'child', 'child', 'step', 'sleep', 'wait'],
  changes: ['step', 'step', 'sleep', 'wait', 'wait', 'child', 'random'],
  versions: ['sleep', 'sleep', 'step'],
  limits: ['step', 'sleep', 'wait', 'child'],
  schedules: ['step', 'sleep', 'sleep', 'wait'],
} as const;
export type Theme = keyof typeof THEMES;

const ALL = Array.from({ length: DEPLOYMENTS }, (_, index) => index);
const FAILURES = [
  'error',
  'error',
  'error',
  'large error',
  'rejection',
  'rejection',
  'unstorable',
  'calls flow',
] as const;
const MISTAKES = [
  'bug',
  'bug',
  'await other',
  'await other',
  'unknown child',
  'invalid race',
  'large progress',
] as const;
const CALLBACKS = ['then', 'catch', 'both', 'finally'] as const;
const SIZES = [LIMITS.input, LIMITS.input + 1, 300_000, 999_990, 1_100_000, 2_000_001];

export class Generator {
  readonly programs: Instruction[][] = [];
  readonly theme: Theme;
  readonly #run: Run;
  #names = 0;
  #limits: Pick<Settings, 'retention' | 'limit' | 'limitPerKey'> | undefined;

  constructor(run: Run, theme: Theme) {
    this.#run = run;
    this.theme = theme;
  }

  /** The limits stay the same, because the manual does not specify when a change applies. */
  settings(): Settings {
    const run = this.#run;
    const isLimited = this.theme === 'limits';
    this.#limits ??= {
      retention: run.pick('retention', [Infinity, 60_000, 9_000, 1_500]),
      limit: isLimited ? run.pick('limit', [1, 2, 3, Infinity]) : Infinity,
      limitPerKey: isLimited ? run.pick('limit per key', [1, 2, Infinity]) : Infinity,
    };
    return {
      ...this.#limits,
      invalidTenant: run.pick('invalid tenant', [undefined, undefined, 'r']),
      parkOnError: run.pick('parkOnError', [undefined, undefined, true, false]),
    };
  }

  /** Draws a program, and returns the input that runs it. */
  input(deployment: Deployment, depth = 0): Input {
    const run = this.#run;
    const variables: Call[] = [];
    const rounds = run.several(depth > 0 || this.theme === 'limits' ? 2 : 5, () => {
      const calls = run.several(3, () => this.#call(deployment, depth));
      variables.push(...calls.filter(({ kind }) => kind !== 'random'));
      const join = (): Instruction => this.#join(variables.slice(-5));
      const joins = variables.length === 0 ? [] : run.several(this.#racesOften ? 5 : 2, join);
      return [...calls, ...this.#change(deployment), ...this.#pause(deployment), ...joins];
    });
    if (run.oneIn(4, 'call before the end')) rounds.push([this.#call(deployment, depth)]);
    const program = this.programs.push([...rounds.flat(), ...this.#ending(deployment, depth)]) - 1;
    return { program, tenant: run.pick('tenant', ['p', 'p', 'q', 'r']), shape: newShape(run) };
  }

  get #racesOften(): boolean {
    return this.theme === 'races' || this.theme === 'events';
  }

  get #changesOften(): boolean {
    return this.theme === 'changes' || this.theme === 'versions';
  }

  /** Lets operations end before the function awaits them, so that a race can have several settled members. */
  #pause(deployment: Deployment): Instruction[] {
    if (!this.#racesOften || this.#run.oneIn(2, 'no pause')) return [];
    const sleep = this.#call(deployment, 2, 'sleep');
    return [sleep, { kind: 'join', by: 'await', members: [sleep], onError: 'catch' }];
  }

  #ending(deployment: Deployment, depth: number): Instruction[] {
    const kind = this.#run.pick('ending', ['return', 'return', 'reject', depth < 2 ? 'continue' : 'return']);
    if (kind === 'continue') return [{ kind, input: this.input(deployment, depth + 1) }];
    return [kind === 'reject' ? { kind } : { kind: 'return', output: this.#value(depth > 0 ? 3 : 8) }];
  }

  #call(deployment: Deployment, depth: number, kind: Call['kind'] = this.#run.pick('call', THEMES[this.theme])): Call {
    const run = this.#run;
    const variable = this.#name();
    if (kind === 'random') return { kind, variable, name: '' };
    if (kind === 'sleep') return { kind, variable, name: '', ticks: this.#ticks(this.#changesOften ? 7_000 : 2_500) };
    if (kind === 'wait') {
      const ticks = run.oneIn(3, 'no timeout') ? undefined : this.#ticks(3_000);
      return { kind, variable, name: run.deal('event', EVENTS), ticks };
    }
    const changes = this.theme === 'changes' && run.oneIn(2, 'changed compensation');
    const undo = run.oneIn(3, 'no compensation')
      ? undefined
      : { ...this.#work(), ...(changes && this.#changing(deployment)) };
    const named = { variable, name: variable, undo };
    if (kind === 'child' && depth < 2) {
      const id = run.pick('child id', [undefined, variable, variable, 'shared']);
      return {
        kind,
        ...named,
        child: { input: this.input(deployment, depth + 1), id, isDetached: run.oneIn(5, 'detached') },
      };
    }
    const [ticks, heartbeatTimeout] = [900, 400].map((max) => (run.oneIn(4, 'timeout') ? this.#ticks(max) : undefined));
    return { kind: 'step', ...named, ticks, heartbeatTimeout, action: this.#work(), result: this.#value(25) };
  }

  #work(): Work {
    const run = this.#run;
    const behaviour = (outcome: Behaviour['outcome'], ticks = 400): Behaviour => ({
      outcome,
      pauses: run.several(3, () => this.#ticks(ticks)),
      savesCheckpoints: run.oneIn(3, 'checkpoints'),
      failsDuringSave: outcome === 'error' && run.oneIn(2, 'unawaited checkpoint'),
      ignoresAbort: run.oneIn(2, 'ignores abort'),
    });
    const fails = run.oneIn(this.theme === 'steps' ? 2 : 5, 'fails');
    const failures = fails ? run.several(3, () => behaviour(run.pick('failure', FAILURES))) : [];
    return {
      behaviours: [
        ...failures,
        behaviour(run.oneIn(20, 'stray') ? 'stray rejection' : 'result'),
        behaviour('result', 40),
      ],
      attempts: 1 + run.choose('attempts', 3),
      backoff: this.#ticks(700),
    };
  }

  #join(variables: readonly Call[]): Instruction {
    const run = this.#run;
    const left = [...variables];
    const drawn = [...run.several(3, () => 0), 0].flatMap(() => left.splice(run.choose('member', left.length || 1), 1));
    if (run.oneIn(12, 'observer')) return { kind: 'observe', variable: drawn[0]?.variable as string };
    const others: Join['by'][] = this.theme === 'races' ? ['flow.race'] : ['await', 'all', 'all', 'allSettled'];
    const picked = run.pick('join', ['await', 'flow.race', 'flow.race', 'race', 'race', 'any', ...others]);
    const parks = (picked === 'race' || picked === 'any') && drawn.some(({ kind }) => kind === 'wait');
    const by = parks && !run.oneIn(8, 'wait in a native race') ? 'flow.race' : picked;
    const members = drawn.slice(0, by === 'await' ? 1 : undefined).map(({ variable }) => ({
      variable,
      callback: run.oneIn(this.theme === 'races' ? 3 : 4, 'has callback') ? run.pick('callback', CALLBACKS) : undefined,
    }));
    const escapes = run.oneIn(this.theme === 'steps' ? 2 : 6, 'error escapes');
    return { kind: 'join', by, members, onError: escapes ? run.pick('escape', ['throw', 'throw', 'wrap']) : 'catch' };
  }

  /** Returns code that only some deployments have: a mistake, a call, or a call that a marker guards. */
  #change(deployment: Deployment): Instruction[] {
    const run = this.#run;
    if (!run.oneIn(this.#changesOften ? 2 : this.theme === 'children' ? 5 : 15, 'change')) return [];
    const kind =
      this.theme === 'versions'
        ? 'version'
        : run.pick('kind of change', ['mistake', 'mistake', 'mistake', 'version', 'call', 'call', 'duplicate']);
    const changing = this.#changing(deployment);
    if (kind === 'mistake') return [{ kind: run.deal('mistake', MISTAKES), ...changing }];
    if (kind === 'call') return [{ ...this.#call(deployment, 2), ...changing }];
    const step = this.#call(deployment, 2, 'step');
    if (kind === 'duplicate') return [step, { ...step, ...changing }];
    const latest = ALL.map(() => run.pick('latest', [2, 2, 1]));
    return [
      {
        kind,
        name: run.pick('marker', ['m', 'n']),
        latest,
        guarded: step,
        ...(!run.oneIn(3, 'lasting marker') && changing),
      },
    ];
  }

  #changing(deployment: Deployment): Changing {
    const from = deployment.index + this.#run.choose('first deployment', 2);
    const isRollback = this.#run.oneIn(3, 'absent once');
    return { absentIn: ALL.filter((index) => (index === from) === isRollback) };
  }

  #value(odds: number): string {
    const run = this.#run;
    if (!run.oneIn(odds, 'large value')) return this.#name();
    return `${this.#name()}+${run.deal('size', run.oneIn(12, 'largest') ? [LIMITS.result, LIMITS.result + 1] : SIZES)}`;
  }

  #ticks(max: number): number {
    return 20 + this.#run.choose('ticks', max);
  }

  /** No name is the prefix of another. */
  #name(): string {
    return `n${++this.#names}.`;
  }
}
