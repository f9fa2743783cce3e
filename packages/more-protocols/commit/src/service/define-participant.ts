import { type Definition, defineActor, mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { registerStoredValues } from '@troupe/replication/internal';
import type { ParticipantRequest, TransactionParticipant } from '../index.ts';
import type { ParticipantHooks, ParticipantSettings } from './hook-runner.ts';
import { type ParticipantProtocol, ParticipantRuntime, type ParticipantStart } from './participant-runtime.ts';

declare const payload: unique symbol;

/** A participant that `start` can run, as returned by `defineParticipant`. */
export interface ParticipantDefinition<Payload>
  extends Definition<readonly [start: ParticipantStart], ParticipantStart, ParticipantProtocol> {
  readonly [payload]?: (payload: Payload) => void;
}

export const participantDefinitions: WeakSet<object> = new WeakSet();

/**
 * Defines a participant in transactions. Export the result from the top level of a module, so that every thread can load
 * it. The participant runs as an actor with a durable log, and resumes its transactions when its thread or process
 * restarts.
 *
 * @throws TROUPE_OPTION_INVALID, TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE
 * @example
 * ```ts
 * export const Payments = defineParticipant(import.meta, 'Payments', {
 *   prepare: (payment: { cents: number }, { globalId }) => bank.authorize(globalId, payment.cents),
 *   commit: (_payment, { globalId }) => bank.capture(globalId),
 *   abort: (_payment, { globalId }) => bank.release(globalId),
 * });
 * ```
 */
export function defineParticipant<Payload>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  hooks: ParticipantHooks<Payload>,
  settings: ParticipantSettings = {},
): ParticipantDefinition<Payload> {
  registerStoredValues();
  mustBeObject('the hooks of defineParticipant', hooks);
  for (const hook of ['prepare', 'commit', 'abort'] as const)
    if (typeof hooks[hook] !== 'function') throw optionInvalid(`hooks.${hook}`, 'a function', hooks[hook]);
  mustHaveOnly('defineParticipant', settings, ['timeout']);
  const { timeout } = settings;
  if (timeout !== undefined && !(typeof timeout === 'number' && timeout > 0))
    throw optionInvalid('timeout', 'a positive number of milliseconds', timeout);
  // Kept outside the actor's state, which must stay plain data.
  const runtimes = new WeakMap<ParticipantStart, ParticipantRuntime>();
  const runtimeOf = (state: ParticipantStart): ParticipantRuntime => {
    const runtime = runtimes.get(state);
    if (runtime !== undefined) return runtime;
    throw new Error('A participant that was restored from a snapshot must restart to load its log.');
  };
  const definition = defineActor(meta, name, {
    init: (start: ParticipantStart): ParticipantStart => ({ ...start }),
    hooks: {
      async started(state, ctx) {
        runtimes.set(state, await ParticipantRuntime.open(ctx, state, hooks, settings));
      },
    },
    on: {
      request: (state, request: ParticipantRequest) => runtimeOf(state).request(request),
      message: (state, { from, message }: { from: NodeId; message: TransactionParticipant['Message'] }) =>
        runtimeOf(state).message(from, message),
    },
  });
  participantDefinitions.add(definition);
  return definition as unknown as ParticipantDefinition<Payload>;
}
