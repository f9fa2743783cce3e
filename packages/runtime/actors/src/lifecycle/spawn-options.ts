/** The options of `spawn` and their validation. */

import { mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import type { MailboxOptions } from '../mailbox/mailbox-policy.ts';
import type { ChildOptions } from '../supervision/policy.ts';

/** Options of `spawn`: where the actor runs, how it is found, and how it is supervised. */
export interface SpawnOptions extends ChildOptions {
  /**
   * The name of the node to run on. By default, a spawn on a worker node stays on that node. A spawn on the main node
   * uses the worker nodes in round-robin order, or the main node if there are none.
   */
  readonly node?: string;
  /**
   * Uses the worker nodes in round-robin order even if the parent is on a worker. It cannot be combined with `node`.
   *
   * @default false
   */
  readonly spread?: boolean;
  /** A name that is unique in the system, for `whereis`. */
  readonly name?: string;
  /** Overrides the mailbox options of the definition. */
  readonly mailbox?: MailboxOptions;
  /**
   * Registers the actor with the receptionist until it stops, under its definition (`true`) or under a key. See
   * `ctx.offer`.
   *
   * If one worker node spawns on another, the registration may become visible shortly after `spawn` resolves. Use
   * `watch` or a router's `ready()` to wait for it.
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
  spread: true,
};
const KNOWN = Object.keys(NAMES);

/** @throws TROUPE_OPTION_INVALID */
export function checkSpawnOptions(options: unknown): void {
  if (typeof options !== 'object' || options === null)
    throw optionInvalid('the options argument of spawn', 'an object of options, such as { name }', options);
  mustHaveOnly('spawn', options, KNOWN);
  const { node, spread = false } = options as SpawnOptions;
  if (typeof spread !== 'boolean') throw optionInvalid('spread', 'true or false', spread);
  if (spread && node !== undefined) throw optionInvalid('spread', 'false if node is given', spread);
  if (typeof node === 'object' || typeof node === 'bigint') throw optionInvalid('node', 'a node name', node);
}

/**
 * The arguments of `spawn` after the definition: the argument of `init` (undefined if it takes none), and then the
 * options.
 */
export type SpawnArguments<A extends readonly unknown[]> = A extends readonly []
  ? [argument?: undefined, options?: SpawnOptions]
  : A extends readonly [unknown]
    ? [argument: A[0], options?: SpawnOptions]
    : [argument?: A[0], options?: SpawnOptions];
