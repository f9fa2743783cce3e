/**
 * Keeps shrinking from replacing a real `finally` or `eventually` failure with a trivial one. Progress may depend on
 * client actions, so removing them can violate the property for a different reason.
 *
 * The control experiment runs the same clients without faults. There are three cases:
 * - The property holds in the control, so faults caused the failure. Every shrunk run must still pass its control.
 * - It fails in the control but holds with no clients, so client actions trigger the failure. They may be removed.
 * - It fails in both. Client actions are kept.
 */
import type { Chooser, Occasion } from '../choices/chooser.ts';
import { DelegatingChooser } from '../choices/delegating-chooser.ts';
import { ReplayingChooser } from '../choices/replaying-chooser.ts';
import type { Span } from '../choices/schedule.ts';
import type { Violation } from '../outcome.ts';
import { SWARM } from '../swarm.ts';
import { BUGGIFY } from '../world/buggify.ts';
import { BYZANTINE_NODES } from '../world/core-run.ts';
import type { Runnable } from './runnable.ts';

/** Returns whether the violated property is one that is decided at the end of a run. */
export function isProgressFailure({ kind }: Violation): boolean {
  return kind === 'finally' || kind === 'eventually';
}

type Kept = 'without faults' | 'unasked' | 'never';

export class ProgressControl {
  readonly #runnable: Runnable;
  readonly #kept: Kept;

  private constructor(runnable: Runnable, kept: Kept) {
    this.#runnable = runnable;
    this.#kept = kept;
  }

  static async of(runnable: Runnable, spans: readonly Span[]): Promise<ProgressControl> {
    const faultFree = withoutFaults(spans);
    if (await isKept(runnable, new ReplayingChooser(faultFree))) return new ProgressControl(runnable, 'without faults');
    const unasked = await isKept(runnable, new WithoutClients(new ReplayingChooser(faultFree)));
    return new ProgressControl(runnable, unasked ? 'unasked' : 'never');
  }

  get mayLeaveOutClients(): boolean {
    return this.#kept !== 'never';
  }

  /** Returns whether a candidate schedule still passes the control experiment, if it is required to. */
  async isDue(spans: readonly Span[]): Promise<boolean> {
    return this.#kept !== 'without faults' || isKept(this.#runnable, new ReplayingChooser(withoutFaults(spans)));
  }
}

async function isKept(runnable: Runnable, chooser: Chooser): Promise<boolean> {
  return (await runnable.run(chooser)).violation === undefined;
}

/** Keeps the choices of clients and cores, but disables all faults and restores skipped node events. */
function withoutFaults(spans: readonly Span[]): Span[] {
  return spans.map(({ skipped, ...span }) => ({
    ...span,
    choices: span.choices.map((choice) => (isFaultChoice(choice.label) ? { ...choice, value: 0 } : choice)),
    ...(skipped === true && span.origin !== 'node' ? { skipped } : {}),
  }));
}

function isFaultChoice(label: string): boolean {
  return label.startsWith(SWARM) || label.startsWith(BUGGIFY) || label === BYZANTINE_NODES;
}

class WithoutClients extends DelegatingChooser {
  override begin(occasion: Occasion): boolean {
    return super.begin(occasion) && occasion.origin !== 'client';
  }
}
