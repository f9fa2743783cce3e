/**
 * Runs a protocol core as actors, one for each member of a group: `defineCore(import.meta, 'Ring', tokenRing)` gives a
 * definition to spawn, on any node of any host. It keeps the driver contract of `@troupe/protocol`.
 *
 * A member is named `group/id` and finds the others by their names, also after its node was restarted. The core starts
 * when all have been found, or at once where its settings say so; until then its messages wait.
 */

import type { Core, CoreShape, IsTied, NodeId, RepliesOf } from '@troupe/protocol';
import type { ActorType } from '../actor-type.ts';
import type { Context } from '../context.ts';
import { type Definition, defineActor } from '../definition.ts';
import { actorError } from '../errors.ts';
import type { Down } from '../lifecycle/reason.ts';
import { described, mustBeObject, mustHaveOnly, optionInvalid } from '../option.ts';
import type { Ref, TiedKind } from '../ref.ts';
import { CoreMembers } from './core-members.ts';
import type { CoreStorage } from './core-storage.ts';
import { deferReply, replyOrFail } from './deferred-reply.ts';

/** Cores that run as actors know themselves and their group. */
export type GroupShape = CoreShape & { Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] } };

export interface CoreSettings<S extends CoreShape> {
  /** How long a tick lasts. */
  readonly tickMilliseconds: number;
  /** The storage of one incarnation of a member. Default, and where undefined: one `memoryStorage` for all of them, which ends with its node. */
  readonly storage?: (start: CoreStart<S>) => CoreStorage<S> | undefined;
  /** What `apply` is about. It is made anew in each incarnation. */
  readonly machine?: Machine<S>;
  /**
   * The core starts although others have not been found: for protocols that tolerate members which are down. What it sends
   * to one that is not there is lost, and one that was stopped for good is looked for anew. Nor does one that takes no messages keep it
   * from taking requests: how much it sends to such a one is the core's own to bound.
   */
  readonly startsAlone: boolean;
  /** With `startsAlone`: what the core is asked for, by nobody, when another member has stopped for good. */
  readonly memberEnded?: (member: NodeId) => S['Request'];
  /**
   * What the core is asked for, by nobody, when it gives this reply to one that has given up: for cores that hand out what must
   * come back. 1. A member asks for a lock, which another has; 2. its ask times out; 3. the lock is free, and goes to it; 4. it
   * knows nothing of that, and nobody has the lock ever after.
   */
  readonly unheard?: (reply: S['Reply']) => S['Request'] | undefined;
}

export const CORE_DEFAULTS = { tickMilliseconds: 1, startsAlone: false } as const;
const SETTINGS: { readonly [K in keyof Required<CoreSettings<CoreShape>>]: true } = {
  tickMilliseconds: true,
  storage: true,
  machine: true,
  startsAlone: true,
  memberEnded: true,
  unheard: true,
};

/** A local state machine: deterministic, and synchronous. */
export interface Machine<S extends CoreShape> {
  create(options: S['Options']): unknown;
  /** All that it is, as data, for `system.snapshot()`: without it a system can't go on from one. */
  snapshot?(machine: never): unknown;
  /** One as `snapshot` was given. */
  restore?(snapshot: never, options: S['Options']): unknown;
  /**
   * Neither command nor result is copied. So the machine never mutates what came in a command, and a result holds nothing that it
   * goes on to mutate: later commands may be applied before the core is told.
   *
   * @param isAwaited the core is told the result
   */
  apply(machine: never, command: S['Command'], isAwaited: boolean): S['Result'];
  /**
   * What takes long, as work that yields wherever others may have their turn; later commands wait for its end. Undefined where the
   * command is for `apply`. A system that goes on from a snapshot begins it again, on the machine as it is meanwhile.
   */
  applyInTurns?(machine: never, command: S['Command']): Generator<void, S['Result'], void> | undefined;
}

/** What a member is spawned with, under the name `group/self`. `spawnGroup` does it for all. */
export interface CoreStart<S extends CoreShape> {
  readonly group: string;
  readonly options: S['Options'] & GroupShape['Options'];
  /** Told what the core indicates; here, besides by `subscribe`, so that it is told also after a restart of the node. */
  readonly subscriber?: Ref<CoreSubscriber<S>>;
}

/** What an actor must speak to be told indications. */
export interface CoreSubscriber<S extends CoreShape> {
  indication(told: { readonly node: NodeId; readonly indication: S['Indication'] }): void;
}

export interface CoreStatus<S extends CoreShape> {
  /** All members have been found, and the core runs. */
  readonly ready: boolean;
  readonly state: S['State'] | undefined;
  /** How often input was ignored, by reason. */
  readonly ignored: ReadonlyMap<string, number>;
  /** Asks that wait for a reply of the core. */
  readonly openRequests: number;
  /** Messages of the core in this incarnation, to itself too. */
  readonly sent: number;
  readonly received: number;
  /** Of those sent, the ones that found no way: to a member not found, or beyond what may wait for room. */
  readonly lost: number;
  /** Requests that had to wait, since the way to a member was full. */
  readonly deferred: number;
}

/** Of one that does not run its core. */
const NO_STATUS: CoreStatus<CoreShape> = {
  ready: false,
  state: undefined,
  ignored: new Map(),
  openRequests: 0,
  sent: 0,
  received: 0,
  lost: 0,
  deferred: 0,
};

/** What a core's actor understands. */
export interface CoreProtocol<S extends CoreShape> {
  /** From a peer. */
  message(envelope: { readonly from: NodeId; readonly message: S['Message'] }): void;
  /** By ask: answered when the core replies. By tell: nobody is. Of at most `REQUEST_DEPTH_MAX` (450) nested levels. */
  request: IsTied<S['Request']> extends true
    ? TiedKind<S['Request'], S['Reply']>
    : (request: S['Request']) => S['Reply'];
  subscribe(subscriber: Ref<CoreSubscriber<S>>): void;
  unsubscribe(subscriber: Ref<CoreSubscriber<S>>): void;
  status(): CoreStatus<S>;
}

declare const shape: unique symbol;

export interface CoreDefinition<S extends CoreShape>
  extends Definition<readonly [start: CoreStart<S>], CoreActorState<S>, CoreProtocol<S>> {
  readonly [shape]?: (shape: S) => S;
}

/** The actor's state: data, of which the core's own state is a part. */
export interface CoreActorState<S extends CoreShape> {
  readonly start: CoreStart<S>;
  core: S['State'] | undefined;
}

type StandsAlone<S extends CoreShape> = [S['LowerRequest']] extends [never]
  ? unknown
  : { readonly 'a core that asks a lower layer must be stacked on it first': S['LowerRequest'] };

/** What requests say answers them must be replies of the core. */
type IsAnswered<S extends CoreShape> = [RepliesOf<S['Request'], never>] extends [S['Reply']]
  ? unknown
  : { readonly 'requests must be answered by replies of the core': RepliesOf<S['Request'], never> };

/**
 * Defines the actor that runs a core. Export it from the top level of its module, as any definition.
 *
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE, TROUPE_OPTION_INVALID
 */
export function defineCore<S extends GroupShape>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  core: Core<S> & StandsAlone<S> & IsAnswered<S>,
  settings: Partial<CoreSettings<S>> = {},
): CoreDefinition<S> {
  checkCore(core);
  mustBeObject('the settings of a core', settings);
  mustHaveOnly('a core', settings, Object.keys(SETTINGS));
  const all: CoreSettings<S> = { ...CORE_DEFAULTS, ...settings };
  if (!(Number.isFinite(all.tickMilliseconds) && all.tickMilliseconds > 0))
    throw optionInvalid('tickMilliseconds', 'a number above 0', all.tickMilliseconds);
  const members = new CoreMembers<S>(core, all);
  const definition = defineActor(meta, name, {
    init: (start: CoreStart<S>): CoreActorState<S> => ({ start, core: undefined }),
    on: {
      message(state, envelope: { from: NodeId; message: S['Message'] }) {
        members.of(state)?.message(envelope);
      },
      request(state, request: S['Request']) {
        members.of(state)?.request(request);
      },
      subscribe(state, subscriber: Ref<CoreSubscriber<S>>) {
        members.of(state)?.subscribe(subscriber);
      },
      unsubscribe(state, subscriber: Ref<CoreSubscriber<S>>) {
        members.of(state)?.unsubscribe(subscriber);
      },
      status(state, _none: undefined, ctx) {
        replyOrFail(deferReply(ctx as unknown as Context), members.of(state)?.process?.status ?? NO_STATUS);
      },
    },
    hooks: {
      started: (state, ctx) => members.started(state, ctx),
      stopped: (state) => members.of(state)?.stopped(),
    },
    signals: {
      down: (state, down: Down) => members.of(state)?.gone(down),
    },
  });
  (definition as unknown as ActorType).core = members;
  return definition as unknown as CoreDefinition<S>;
}

/** Most towers are made by a call, which plain JavaScript may forget. */
function checkCore(core: Partial<Core<CoreShape>> | undefined): void {
  if (typeof core?.init === 'function' && typeof core.step === 'function') return;
  throw actorError('TROUPE_DEFINITION_INVALID', `Expected a core, with init and step, got ${described(core)}.`);
}
