/**
 * Mailbox options: the capacity, and an overflow rule for each message kind. Stop requests, `exit` and `down` signals
 * and replies bypass the mailbox, so a full mailbox does not delay them.
 */

import { mustBeObject, mustBeOneOf, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';

/**
 * What happens when a message is sent to a full mailbox.
 *
 * - `block`: the message is queued, and the sending actor is paused after its current handler until the mailbox drains.
 * Outside an actor, `tell` throws TROUPE_MAILBOX_FULL.
 * - `drop-newest`: the new message becomes a dead letter.
 * - `drop-oldest`: the oldest queued message of the same kind becomes a dead letter. If there is none, the oldest
 * message whose own rule allows dropping does, or else the new message.
 * - `fail`: `tell` throws TROUPE_MAILBOX_FULL to a sender on the same node. A message from another node becomes a dead
 * letter.
 * - `coalesce`: the new message replaces the last queued message with the same kind and key, at the same position. If
 * there is none, `drop-oldest` applies.
 *
 * An ask is never dropped silently: it rejects with TROUPE_MAILBOX_FULL.
 */
export type OverflowRule = 'block' | 'drop-newest' | 'drop-oldest' | 'fail' | 'coalesce';

/** Mailbox options for one message kind. */
export interface KindOptions {
  /** The overflow rule. Defaults to `coalesce` if `key` is set, and otherwise to the mailbox's rule. */
  readonly overflow?: OverflowRule;
  /**
   * For `coalesce`: returns a key from the payload. Messages with equal keys replace each other. By default, all
   * messages of the kind have the same key. It must not throw.
   */
  readonly key?: (payload: never) => unknown;
}

/** The capacity and overflow rules of a mailbox. */
export interface MailboxOptions<Kind extends string = string> {
  /**
   * The number of queued messages at which the overflow rules apply.
   *
   * @default 16384
   */
  readonly capacity?: number;
  /**
   * The overflow rule for kinds that do not have their own.
   *
   * @default 'block'
   */
  readonly overflow?: OverflowRule;
  /** Options for individual message kinds. */
  readonly kinds?: { readonly [K in Kind]?: KindOptions };
}

const MAILBOX_DEFAULTS = { capacity: 16_384, overflow: 'block' } as const satisfies MailboxOptions;

/** Resolved mailbox options. The arrays are indexed by message kind. */
export interface MailboxPolicy {
  readonly capacity: number;
  /** The `overflow` option, if it was given. A restore applies it to handlers that were added. */
  readonly overflow: OverflowRule | undefined;
  readonly rules: readonly OverflowRule[];
  readonly keys: readonly (((payload: never) => unknown) | undefined)[];
}

const RULES: readonly OverflowRule[] = ['block', 'drop-newest', 'drop-oldest', 'fail', 'coalesce'];

/** @throws TROUPE_OPTION_INVALID */
export function mailboxPolicy(
  kinds: readonly string[],
  options: MailboxOptions = {},
  base?: MailboxOptions,
): MailboxPolicy {
  mustBeObject('mailbox', options);
  mustHaveOnly('mailbox', options, ['capacity', 'overflow', 'kinds']);
  const capacity = options.capacity ?? base?.capacity ?? MAILBOX_DEFAULTS.capacity;
  if (!Number.isInteger(capacity) || capacity < 1)
    throw optionInvalid('mailbox.capacity', 'a positive integer', capacity);
  const overflow = options.overflow ?? base?.overflow ?? MAILBOX_DEFAULTS.overflow;
  mustBeOneOf('mailbox.overflow', overflow, RULES);
  if (options.kinds !== undefined) mustBeObject('mailbox.kinds', options.kinds);
  const perKind: MailboxOptions['kinds'] = { ...base?.kinds, ...options.kinds };
  for (const kind of Object.keys(perKind)) {
    mustBeObject(`mailbox.kinds.${kind}`, perKind[kind]);
    if (!kinds.includes(kind))
      throw optionInvalid(`mailbox.kinds.${kind}`, `one of the handlers ${kinds.join(', ')}`, kind);
    mustHaveOnly(`mailbox.kinds.${kind}`, perKind[kind] as KindOptions, ['overflow', 'key']);
  }
  return {
    capacity,
    overflow: options.overflow,
    rules: kinds.map((kind) => {
      const rule = perKind[kind]?.overflow ?? (perKind[kind]?.key === undefined ? overflow : 'coalesce');
      mustBeOneOf(`mailbox.kinds.${kind}.overflow`, rule, RULES);
      const key: unknown = perKind[kind]?.key;
      if (key !== undefined && typeof key !== 'function')
        throw optionInvalid(`mailbox.kinds.${kind}.key`, 'a function of the payload', key);
      return rule;
    }),
    // If `spawn` specifies `coalesce` without a key, use the definition's key.
    keys: kinds.map((kind) => perKind[kind]?.key ?? base?.kinds?.[kind]?.key),
  };
}
