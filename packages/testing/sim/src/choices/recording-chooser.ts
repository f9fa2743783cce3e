/** Records the choices that another chooser makes. */
import type { Occasion } from './chooser.ts';
import { DelegatingChooser } from './delegating-chooser.ts';
import type { Choice, Span } from './schedule.ts';

/** The label of the span before the first event. */
export const SETUP = 'setup';

export class RecordingChooser extends DelegatingChooser {
  readonly #spans: (Span & { choices: Choice[] })[] = [{ label: SETUP, origin: undefined, choices: [] }];

  get spans(): readonly Span[] {
    return this.#spans;
  }

  override choose(label: string, n: number): number {
    const value = this.inner.choose(label, n);
    if (n > 1) this.#spans.at(-1)?.choices.push({ label, n, value });
    return value;
  }

  override begin(occasion: Occasion): boolean {
    const happens = this.inner.begin(occasion);
    const { origin, cause, mustHappen } = occasion;
    this.#spans.push({
      label: occasion.label(),
      origin,
      ...(cause === undefined ? {} : { cause }),
      choices: [],
      ...(mustHappen === true ? { mustHappen } : {}),
      ...(happens ? {} : { skipped: true }),
    });
    return happens;
  }
}
