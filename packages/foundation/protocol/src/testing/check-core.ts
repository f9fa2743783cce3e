/** A conformance check that every core's tests run. */
import type { Core } from '../core.ts';
import type { Effect } from '../effects.ts';
import { TroupeError } from '../error.ts';
import type { Event } from '../event.ts';
import { labelOf } from '../name.ts';
import { clonePlain, fingerprint } from '../plain-data.ts';
import { EffectRecorder } from '../recorder.ts';
import type { CoreShape } from '../shape.ts';

/** The recorded inputs of one incarnation, which are enough to replay it. */
export interface CoreRun<S extends CoreShape> {
  readonly options: S['Options'];
  readonly durable: S['Durable'] | undefined;
  readonly events: readonly Event<S>[];
  readonly choices: readonly number[];
}

interface Variation {
  /** Clones the state before each step, to detect reliance on object identity or on data outside the state. */
  readonly cloneState?: boolean;
  /** Reverses `options.nodes`, to detect effects that depend on its order. */
  readonly reverseNodes?: boolean;
}

/**
 * Checks that a core is deterministic by replaying each run in several ways and comparing the results. It also checks
 * that the core does not mutate its options, events or emitted effects, and replies at most once to each request.
 *
 * @param runs Recorded runs, usually the `runs` of a `TestNetwork` created with `record: true`.
 * @throws TROUPE_CORE_NOT_CONFORMING with the broken rule, the step and the event.
 * @throws TROUPE_NOT_PLAIN_DATA if the state or an effect is not plain data.
 */
export function checkCore<S extends CoreShape>(core: Core<S>, runs: readonly CoreRun<S>[]): void {
  for (const run of runs) {
    const plain = new Replay(core, run, {});
    const cloned = new Replay(core, run, { cloneState: true });
    const reversed = new Replay(core, run, { reverseNodes: true });
    const inOneOrder = listedInOneOrder(run.options);
    for (let step = 0; step < run.events.length; step++) {
      // Run the replays in lockstep, so that any hidden shared state makes them diverge.
      const effects = plain.step(step);
      const state = plain.state();
      if (cloned.step(step) !== effects)
        throw broken('the same effects for the same state, event and choices', core, run, step);
      if (cloned.state() !== state)
        throw broken('the same state for the same state, event and choices', core, run, step);
      if (inOneOrder(reversed.step(step)) !== inOneOrder(effects))
        throw broken('effects that do not hang on the order of options.nodes: sort ids', core, run, step);
    }
    for (const replay of [plain, cloned]) replay.checkUntouched();
  }
}

class Replay<S extends CoreShape> {
  readonly #core: Core<S>;
  readonly #run: CoreRun<S>;
  readonly #variation: Variation;
  readonly #options: S['Options'];
  readonly #optionsPrint: string;
  readonly #events: readonly Event<S>[];
  readonly #eventPrints: readonly string[];
  readonly #emitted: { readonly effects: readonly Effect<S>[]; readonly print: string }[] = [];
  readonly #out: EffectRecorder<S>;
  #state: S['State'];
  readonly #answered = new Set<unknown>();
  #choice = 0;

  constructor(core: Core<S>, run: CoreRun<S>, variation: Variation) {
    this.#core = core;
    this.#run = run;
    this.#variation = variation;
    this.#events = clonePlain(run.events);
    this.#eventPrints = run.events.map((event) => fingerprint(event));
    this.#out = new EffectRecorder((_label, n) => (run.choices[this.#choice++] ?? 0) % n);
    this.#options = clonePlain(run.options);
    if (variation.reverseNodes === true) reverseNodes(this.#options);
    this.#optionsPrint = fingerprint(this.#options);
    this.#state = core.init(this.#options, clonePlain(run.durable));
    if (fingerprint(this.#options) !== this.#optionsPrint)
      throw broken('options that init leaves as they are', core, run, -1);
  }

  step(index: number): string {
    const event = this.#events[index] as Event<S>;
    if (this.#variation.cloneState === true) this.#state = clonePlain(this.#state);
    this.#core.step(this.#state, event, this.#out);
    if (fingerprint(event) !== this.#eventPrints[index]) {
      throw broken('an event that the step leaves as it is', this.#core, this.#run, index);
    }
    const effects = this.#out.take();
    for (const effect of effects) {
      if (effect.kind !== 'reply') continue;
      const id = labelOf(effect.id);
      if (this.#answered.has(id)) throw broken('one reply to a request', this.#core, this.#run, index);
      this.#answered.add(id);
    }
    const print = fingerprint(effects);
    this.#emitted.push({ effects, print });
    return print;
  }

  state(): string {
    return fingerprint(this.#state);
  }

  /**
   * Checks that earlier effects, events and options are unchanged. A change means that the state shares objects with
   * them.
   */
  checkUntouched(): void {
    this.#emitted.forEach(({ effects, print }, index) => {
      if (fingerprint(effects) !== print) {
        throw broken('effects that share no structure with the state', this.#core, this.#run, index);
      }
    });
    this.#events.forEach((event, index) => {
      if (fingerprint(event) !== this.#eventPrints[index]) {
        throw broken('events that share no structure with what the state mutates', this.#core, this.#run, index);
      }
    });
    if (fingerprint(this.#options) !== this.#optionsPrint) {
      throw broken('options that share no structure with what the state mutates', this.#core, this.#run, -1);
    }
  }
}

function reverseNodes(options: unknown): void {
  const nodes = (options as { nodes?: unknown }).nodes;
  if (Array.isArray(nodes)) nodes.reverse();
}

/**
 * Normalizes the order of `options.nodes` where effects contain the whole list, as a snapshot of `keyed` state does.
 */
function listedInOneOrder(options: unknown): (effects: string) => string {
  const nodes = (options as { readonly nodes?: unknown } | undefined)?.nodes;
  if (!Array.isArray(nodes)) return (effects) => effects;
  const [given, reversed] = [fingerprint(nodes), fingerprint(nodes.toReversed())];
  return (effects) => effects.replaceAll(reversed, () => given);
}

function broken<S extends CoreShape>(rule: string, core: Core<S>, run: CoreRun<S>, step: number): TroupeError {
  const event = run.events[step];
  const at = event === undefined ? 'at init' : `at step ${step}, ${fingerprint(event)}`;
  return new TroupeError(
    'TROUPE_CORE_NOT_CONFORMING',
    `Core '${core.name}' failed a conformance check ${at}. Expected ${rule}.`,
    {
      data: { rule, core: core.name, step, event },
    },
  );
}
