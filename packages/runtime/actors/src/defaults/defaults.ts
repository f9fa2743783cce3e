/** Answers which behaviour a program gets, and warns when it depends on a superseded one. */

import { optionInvalid } from '../diagnostics/option.ts';
import type { Logger } from '../host/host.ts';
import { loggerOf } from '../observers/logger.ts';
import {
  BEHAVIOURS,
  type Behaviour,
  type BehaviourName,
  type BehaviourValue,
  DEFAULTS_RELEASES,
  type DefaultsOption,
  type DefaultsRelease,
} from './behaviours.ts';

/** The last release without the option. */
const IMPLICIT: DefaultsRelease = '0.3';
const RECOMMENDED: DefaultsRelease = '0.4';

interface DefaultsOwner {
  readonly options: { readonly defaults?: DefaultsOption | undefined };
  readonly host: { readonly log: Logger };
}

/** @internal The defaults of one node. Get it with `kernel.use(Defaults)`. */
export class Defaults {
  private readonly owner: DefaultsOwner;
  private readonly warned = new Set<BehaviourName>();

  constructor(owner: DefaultsOwner) {
    this.owner = owner;
  }

  /** Returns the program's value of a behaviour. The caller lets an explicit option override it. */
  get<N extends BehaviourName>(name: N): BehaviourValue<N> {
    return behaviourIn(this.owner.options.defaults, name);
  }

  /** Reports that the program depends on a superseded behaviour. It logs once, unless the program chose its defaults. */
  warn(name: BehaviourName, fields?: Readonly<Record<string, unknown>>): void {
    if (this.owner.options.defaults !== undefined || this.warned.has(name)) return;
    this.warned.add(name);
    const { risk, current, earlier }: Behaviour = BEHAVIOURS[name];
    const restore = earlier === undefined ? '' : " A program written for Troupe 0.2 needs defaults: '0.2'.";
    this.owner.host.log.warn(
      { ...fields, supersededDefault: name },
      `${risk} Pass defaults: 'recommended' to createSystem for this rule: ${current} Pass defaults: '${IMPLICIT}' to keep the behaviour without this warning.${restore}`,
    );
  }
}

/** Returns the release that a `defaults` option stands for. Only this form is stored, sent or reported. */
export function releaseOf(option: DefaultsOption | undefined): DefaultsRelease {
  return option === 'recommended' ? RECOMMENDED : (option ?? IMPLICIT);
}

/** Returns the value of a behaviour for a `defaults` option, where no system is at hand. */
export function behaviourIn<N extends BehaviourName>(option: DefaultsOption | undefined, name: N): BehaviourValue<N> {
  return BEHAVIOURS[name].values[releaseOf(option)] as BehaviourValue<N>;
}

/** Validates a `defaults` option. @throws TROUPE_OPTION_INVALID */
export function checkDefaults(option: unknown): void {
  const known = [...DEFAULTS_RELEASES, 'recommended'];
  if (option === undefined || known.includes(option as string)) return;
  throw optionInvalid('defaults', `one of the strings ${known.map((name) => `'${name}'`).join(', ')}`, option);
}

/** Wraps the logger that a system's nodes share, so that it gets one warning for each superseded behaviour. */
export function warningOnce(log: Logger): Logger {
  const warned = new Set<unknown>();
  return loggerOf((level) => (fields, text) => {
    const name = level === 'warn' ? fields['supersededDefault'] : undefined;
    if (warned.has(name)) return;
    if (name !== undefined) warned.add(name);
    log[level](fields, text);
  });
}
