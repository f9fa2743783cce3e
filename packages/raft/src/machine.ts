/** The commands that the core gives to its node's state machine, and their results. The core never inspects their contents. */
import type { Ticks } from '@troupe/protocol';
import type { LogIndex } from './entry.ts';

/** What the core gives to the machine of its node (`out.apply`). */
export type RaftCommand =
  /** Committed commands, in order; entries of the protocol itself leave gaps between indices. */
  | { readonly kind: 'apply'; readonly commands: readonly CommittedCommand[] }
  | { readonly kind: 'query'; readonly queries: readonly unknown[] }
  /** `goesOn`: it has been begun, and was not ready. */
  | { readonly kind: 'snapshot'; readonly goesOn: boolean }
  | { readonly kind: 'restore'; readonly data: Uint8Array };

export interface CommittedCommand {
  readonly index: LogIndex;
  readonly time: Ticks;
  readonly data: unknown;
}

export type RaftResult =
  | { readonly kind: 'applied'; readonly results: readonly unknown[] }
  | { readonly kind: 'answered'; readonly answers: readonly unknown[] }
  /** Null: it is not ready, and wants to be asked again, once others have had their turn. */
  | { readonly kind: 'snapshot'; readonly data: Uint8Array | null }
  | { readonly kind: 'restored' };
