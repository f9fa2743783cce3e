/** Wraps the steps of a saga in an actor definition, which every thread can load. */
import { type Context, type Definition, defineActor, mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { deferReply } from '@troupe/actors/host';
import { mustBeInteger } from '@troupe/service-kit';
import { Candidate, type CandidateSetup, type ControlCall } from './candidate.ts';
import type { Version } from './epoch-host.ts';
import type { Answer, Call } from './server.ts';
import { Steps } from './steps.ts';

/** The options of `defineSaga`. */
export interface SagaSettings<Env> {
  /**
   * The version of the steps. Increase it when you add, remove, rename or reorder steps.
   *
   * @default 1
   */
  readonly version?: number;
  /** The steps of earlier versions, by version. An unfinished saga continues with the version that it started with. */
  // biome-ignore lint/suspicious/noExplicitAny: an earlier version may have had any data and results
  readonly previous?: Readonly<Record<number, Steps<any, Env, any, any>>>;
}

/** The messages of an orchestrator actor. Stored system snapshots restore only with exactly these handlers. */
export interface OrchestratorProtocol {
  /** Replies after the first claim of the log, or fails with the reason why the log cannot be used. */
  ready(): void;
  call(call: Call | ControlCall): Answer;
}

declare const types: unique symbol;

/** A saga, as returned by `defineSaga`. */
export interface SagaDefinition<Data, Env, Results> {
  readonly name: string;
  /** @internal */
  readonly actor: Definition<[CandidateSetup], CandidateSetup, OrchestratorProtocol>;
  readonly [types]?: (data: Data, env: Env) => Results;
}

/** Candidates are not data, so they are kept out of the actors' state. */
const candidates = new WeakMap<Context, Candidate>();

/**
 * Defines a saga. Export the result from the top level of a module: code cannot be sent between threads, so the
 * orchestrator's thread imports that module.
 *
 * @param meta The module's `import.meta`.
 * @param name A name that is unique within the module. It also names the log, unless `start` is given another name.
 * @throws TROUPE_OPTION_INVALID, TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE
 * @example
 * ```ts
 * export const Signup = defineSaga(
 *   import.meta,
 *   'Signup',
 *   steps<{ email: string }>()
 *     .step('account', {
 *       action: ({ data, key }) => accounts.create(data.email, key),
 *       compensate: ({ key }) => accounts.remove(key),
 *     })
 *     .step('welcome', { action: ({ data, key }) => mail.send(data.email, key) }),
 * );
 * ```
 */
export function defineSaga<Data, Env, Results, Earlier>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  steps: Steps<Data, Env, Results, Earlier>,
  settings: SagaSettings<NoInfer<Env>> = {},
): SagaDefinition<Data, Env, Results> {
  mustHaveOnly('defineSaga', settings, ['version', 'previous']);
  const { version = 1, previous = {} } = settings;
  mustBeObject('previous', previous);
  const earlier = Object.entries(previous).map(([number, old]) => versionOf(Number(number), old));
  if (version in previous) throw optionInvalid('version', "different from those in 'previous'", version);
  const versions = [versionOf(version, steps), ...earlier];
  const candidateOf = (setup: CandidateSetup, ctx: Context): Candidate => {
    const candidate = candidates.getOrInsertComputed(ctx, () => new Candidate(ctx, setup, name, versions));
    return candidate;
  };
  const actor = defineActor(meta, name, {
    init: (setup: CandidateSetup) => setup,
    hooks: {
      started: (setup, ctx) => void candidateOf(setup, ctx),
      stopped: (_setup, _reason, ctx) => candidates.get(ctx)?.stop(),
    },
    on: {
      ready(setup, _nothing: undefined, ctx) {
        const reply = deferReply(ctx);
        const { firstClaim } = candidateOf(setup, ctx);
        void firstClaim.then((error) => (error === undefined ? reply?.reply(undefined) : reply?.fail(error)));
      },
      call(setup, call: Call | ControlCall, ctx) {
        const reply = deferReply(ctx);
        candidateOf(setup, ctx).serve(call, (answer) => reply?.reply(answer));
      },
    },
  });
  return { name, actor: actor as unknown as SagaDefinition<Data, Env, Results>['actor'] };
}

function versionOf(version: number, steps: unknown): Version {
  mustBeInteger('a version', version, 1);
  if (!(steps instanceof Steps) || steps.list.length === 0)
    throw optionInvalid(`the steps of version ${version}`, 'built with steps().step(…)', steps);
  return { version, steps: steps.list };
}
