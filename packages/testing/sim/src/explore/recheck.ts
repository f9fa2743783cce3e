/**
 * Verifies that cached steps give the same result when repeated. If a core keeps state elsewhere, such as in a module
 * variable, the search has not covered its real states.
 */
import type { CoreShape } from '@troupe/protocol';
import { simError } from '../errors.ts';
import type { InFlight } from './in-flight.ts';
import type { LocalState, LocalStep, Outcome } from './local-state.ts';
import type { StepDescriber } from './step-describer.ts';
import type { Stepper } from './stepper.ts';

/**
 * The number of steps repeated per node. The earliest are used, because any hidden state has changed most since then.
 */
const STEPS_AGAIN_MAX = 100;

/** @throws TROUPE_SIM_NONDETERMINISTIC naming the step. */
export function stepAgain<S extends CoreShape>(stepper: Stepper<S>, nodes: number, words: StepDescriber<S>): void {
  for (let node = 0; node < nodes; node++) {
    const met = stepper.size(node);
    stepper.start(node);
    if (stepper.size(node) > met) throw differs(`the start of node ${node + 1}`);
    let left = STEPS_AGAIN_MAX;
    for (let state = 0; state < met && left > 0; state++) {
      const local = stepper.local(node, state);
      for (const [step, outcomes] of taken(local)) {
        if (JSON.stringify(stepper.take(local, step)) !== JSON.stringify(outcomes))
          throw differs(words.action(step, node));
        if (--left === 0) break;
      }
    }
  }
}

/** Returns whether a variant of a node's state takes a cached step differently than the first variant does. */
export function stepsDependOnLayout<S extends CoreShape>(
  stepper: Stepper<S>,
  nodes: number,
  inFlight: InFlight,
): boolean {
  // Only the order of the messages to one receiver matters.
  const byReceiver = (a: number, b: number): number => inFlight.envelope(a).to - inFlight.envelope(b).to;
  const textOf = (outcomes: readonly Outcome[]): string =>
    [...new Set(outcomes.map(({ to, sends, told }) => `${to}/${told}/${inFlight.batchAt(sends).toSorted(byReceiver)}`))]
      .sort()
      .join(' ');
  for (let node = 0; node < nodes; node++)
    for (const [variant, first] of stepper.variants(node)) {
      if (first.later !== undefined) stepper.later(variant);
      for (const [step, outcomes] of taken(first))
        if (textOf(stepper.take(variant, step)) !== textOf(outcomes)) return true;
    }
  return false;
}

/** Yields the cached steps of a state, with their outcomes. */
function* taken<S extends CoreShape>(local: LocalState<S>): Iterable<readonly [LocalStep, readonly Outcome[]]> {
  for (const { step, outcomes } of local.own ?? []) yield [step, outcomes];
  for (const [envelope, outcomes] of local.deliveries.entries())
    if (outcomes !== undefined) yield [{ kind: 'message', envelope }, outcomes];
  for (const [index, outcomes] of local.requests.entries())
    if (outcomes !== undefined) yield [{ kind: 'request', index }, outcomes];
}

function differs(step: string): Error {
  return simError(
    'TROUPE_SIM_NONDETERMINISTIC',
    `Repeating a step gave a different result: ${step}. Look for data that the core keeps outside its state, such as a module variable.`,
  );
}
