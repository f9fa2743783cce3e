/** Checks a run against the properties of its simulation. */
import { simError } from './errors.ts';
import { PropertyViolation, threw } from './outcome.ts';

/** Returns `true` if the property holds, or else `false` or a description of the problem. */
type PropertyOf<V> = (view: V) => boolean | string;
type PropertiesOf<V> = Readonly<Record<string, PropertyOf<V>>>;

interface CheckedProperties<V> {
  readonly always?: PropertiesOf<V>;
  readonly finally?: PropertiesOf<V>;
  readonly sometimes?: PropertiesOf<V>;
  readonly eventually?: PropertiesOf<V>;
  readonly remarks?: (view: V) => readonly string[];
}

type Named<V> = readonly (readonly [name: string, property: PropertyOf<V>])[];

/** Works for both cores and actors. `V` is the view that the properties receive. */
export class PropertyChecker<V> {
  /** The `sometimes` conditions that have held so far. */
  readonly reached: string[] = [];
  readonly #view: V;
  readonly #print: (() => string) | undefined;
  #checks = 0;
  /** The fingerprint of the view, set only during checks that also test for mutation. */
  #shown: string | undefined;
  readonly #always: Named<V>;
  readonly #finally: Named<V>;
  readonly #remarks: CheckedProperties<V>['remarks'];
  #sometimes: Named<V>;
  #eventually: Named<V>;

  /** `print` fingerprints the view. Pass it to detect properties that mutate the view, at some cost in speed. */
  constructor(view: V, properties: CheckedProperties<V>, print?: () => string) {
    this.#view = view;
    this.#print = print;
    this.#always = Object.entries(properties.always ?? {});
    this.#finally = Object.entries(properties.finally ?? {});
    this.#remarks = properties.remarks;
    this.#sometimes = Object.entries(properties.sometimes ?? {});
    this.#eventually = Object.entries(properties.eventually ?? {});
  }

  /** Checks `always` and `sometimes` after an event. @throws PropertyViolation */
  checkEvent(): void {
    this.#checks++;
    this.#show();
    for (const [name, property] of this.#always) this.#demand('always', name, property);
    const { length } = this.reached;
    for (const [name, property] of this.#sometimes) if (this.#ask(name, property) === true) this.reached.push(name);
    if (this.reached.length > length)
      this.#sometimes = this.#sometimes.filter(([name]) => !this.reached.includes(name));
  }

  /** Checks `eventually` after an event in the fault-free phase. @returns whether all those properties have held. */
  awaitProgress(): boolean {
    if (this.#eventually.length === 0) return true;
    this.#show();
    this.#eventually = this.#eventually.filter(([name, property]) => this.#ask(name, property) !== true);
    return this.#eventually.length === 0;
  }

  /** Fails on any `eventually` property that has not held by the deadline. @throws PropertyViolation */
  demandProgress(ticks: number): void {
    this.#show();
    for (const [name, property] of this.#eventually) {
      const holds = this.#ask(name, property);
      const why = typeof holds === 'string' ? `: ${holds}` : '';
      throw new PropertyViolation(
        'eventually',
        name,
        `it did not hold within ${ticks} ticks after faults stopped${why}`,
      );
    }
  }

  /** Checks `finally` at the end of the run. @throws PropertyViolation */
  close(): void {
    this.#show();
    for (const [name, property] of this.#finally) this.#demand('finally', name, property);
    this.reached.push(...(this.#remarks?.(this.#view) ?? []));
  }

  get hasFinally(): boolean {
    return this.#finally.length > 0;
  }

  #demand(kind: 'always' | 'finally', name: string, property: PropertyOf<V>): void {
    const holds = this.#ask(name, property);
    if (holds !== true) throw new PropertyViolation(kind, name, holds === false ? 'it does not hold' : holds);
  }

  /** Fingerprints the view only on checks 1, 2, 4, 8 and so on, because states are large and checks are frequent. */
  #show(): void {
    this.#shown = (this.#checks & (this.#checks - 1)) === 0 ? this.#print?.() : undefined;
  }

  #ask(name: string, property: PropertyOf<V>): boolean | string {
    try {
      return evaluateProperty(name, property, this.#view);
    } finally {
      // A mutation overrides the property's result, which may have been caused by the mutation.
      if (this.#shown !== undefined) assertUnchanged(this.#shown, this.#print?.(), `property '${name}'`);
    }
  }
}

/** @throws TROUPE_SIM_DEFINITION if the fingerprints differ, which means that a property mutated the view. */
export function assertUnchanged(before: unknown, after: unknown, who: string): void {
  if (before === after) return;
  throw simError(
    'TROUPE_SIM_DEFINITION',
    `Simulated state was mutated by ${who}, which would change the rest of the run. Copy the data before sorting or changing it.`,
  );
}

/**
 * Evaluates a property. Shared with the explorer, so that both reject the same mistakes.
 *
 * @throws TROUPE_SIM_DEFINITION, PropertyViolation
 */
export function evaluateProperty<V>(name: string, property: PropertyOf<V>, view: V): boolean | string {
  let holds: unknown;
  try {
    holds = property(view);
  } catch (error) {
    throw threw(`property '${name}'`, error);
  }
  if (typeof holds === 'boolean' || typeof holds === 'string') return holds;
  const got = holds instanceof Promise ? 'a promise' : String(holds);
  throw simError(
    'TROUPE_SIM_DEFINITION',
    `Property '${name}' returned ${got}. Return true if it holds, or else false or a string that describes the problem.`,
  );
}
