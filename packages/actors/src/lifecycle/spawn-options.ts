/** The options of a spawn. */

import type { MailboxOptions } from '../mailbox/mailbox-policy.ts';
import { mustHaveOnly, optionInvalid } from '../option.ts';
import type { ChildOptions } from '../supervision/policy.ts';

/** Where and how an actor is started. */
export interface SpawnOptions extends ChildOptions {
  /**
   * The name of a node. Default: on a worker node, that one; on the program's thread, the next of the worker nodes in turn, and
   * that thread itself where there is none.
   */
  readonly node?: string;
  /** Unique in the system; `whereis` finds the actor by it. */
  readonly name?: string;
  readonly mailbox?: MailboxOptions;
  /**
   * Others find the actor by its definition (true), or by this key, until it stops. From one worker node to another the offer
   * may be known a moment after `spawn` has resolved: `watch` tells when, and a router's `ready`.
   */
  readonly offer?: true | string;
}

const NAMES: { readonly [K in keyof Required<SpawnOptions>]: true } = {
  backoff: true,
  mailbox: true,
  name: true,
  node: true,
  offer: true,
  restart: true,
  shutdown: true,
  significant: true,
};
const KNOWN = Object.keys(NAMES);

/** @throws TROUPE_OPTION_INVALID */
export function checkSpawnOptions(options: unknown): void {
  if (typeof options !== 'object' || options === null)
    throw optionInvalid('what follows the argument of a spawn', 'an object of options, such as { name }', options);
  mustHaveOnly('spawn', options, KNOWN);
}

/** What follows the definition in a spawn: the argument of `init`, then the options. Where `init` takes none, undefined stands in its place. */
export type SpawnArguments<A extends readonly unknown[]> = A extends readonly []
  ? [argument?: undefined, options?: SpawnOptions]
  : A extends readonly [unknown]
    ? [argument: A[0], options?: SpawnOptions]
    : [argument?: A[0], options?: SpawnOptions];
