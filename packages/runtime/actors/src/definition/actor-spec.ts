/** A definition's parts as the kernel sees them. `ActorSpec` is the typed and documented form for users. */

import type { Context } from '../cell/context.ts';
import type { Down, Exit, StopReason } from '../lifecycle/reason.ts';
import type { MailboxOptions } from '../mailbox/mailbox-policy.ts';
import type { SupervisionOptions } from '../supervision/policy.ts';

type Handlers = Readonly<Record<string, (...args: never[]) => unknown>>;

export interface Spec {
  readonly init: (...args: never[]) => unknown;
  readonly on: Handlers;
  readonly behaviours?: Readonly<Record<string, Partial<Handlers>>>;
  readonly hooks?: {
    started?(state: unknown, ctx: Context): unknown;
    stopped?(state: unknown, reason: StopReason, ctx: Context): unknown;
    restarted?(state: unknown, reason: StopReason, ctx: Context): unknown;
  };
  readonly signals?: {
    down?(state: unknown, down: Down, ctx: Context): unknown;
    exit?(state: unknown, exit: Exit, ctx: Context): unknown;
  };
  resume?(state: unknown, interruption: unknown, ctx: Context): unknown;
  readonly version?: number;
  migrate?(state: unknown, version: number): unknown;
  readonly routingKeys?: Readonly<Record<string, (payload: never, kind: string) => string | number | bigint>>;
  readonly rejects?: readonly (abstract new (...args: never[]) => unknown)[] | ((error: unknown) => boolean);
  readonly lateSends?: 'drop' | 'deliver';
  readonly mailbox?: MailboxOptions;
  readonly supervision?: SupervisionOptions;
}
