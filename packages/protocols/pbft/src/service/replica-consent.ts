/** A replica's part in a member change: it reports its standing, and signs the changes that its own process asks for. */
import type { CoreSettings } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { equalTags } from '../core/frames.ts';
import { decodeMembers, inEpoch, mayFollow, stopDigest } from '../core/membership.ts';
import { epochIn, isLogFull, isMember, needsState, type PbftState } from '../core/state.ts';
import type { KeySet } from './keys.ts';
import { operatorToken, replicaCryptography } from './member-keys.ts';
import type { Replica } from './replica.ts';

/** Without the replica's `token`, a request changes nothing. It only fetches the report, or a consent that has been given. */
export type MemberRequest = { readonly token?: string | undefined } & (
  | { readonly kind: 'member-report'; readonly nextKey?: string | undefined }
  | { readonly kind: 'consent-to-members'; readonly members: Uint8Array }
);

/** The reply to `member-report`. A faulty replica may send any value. */
export interface MemberReport {
  readonly epoch: number;
  readonly nodes: readonly NodeId[];
  /** The replica's public key. */
  readonly key: string | undefined;
  /** The key that its process wants to replace that one with. */
  readonly nextKey?: string | undefined;
  /** No epoch that the replica knows has listed the key of a `candidate`. */
  readonly role: 'member' | 'candidate' | 'retired';
  readonly hasState: boolean;
  readonly lastExecuted: number;
  readonly stable: number;
  /** The sequence number at which its machine has failed to give a snapshot. */
  readonly failedAt: number | undefined;
  readonly isLogFull: boolean;
  /** Whether the replicas disagree on a checkpoint. */
  readonly isSplit: boolean;
}

type CompanionOf = NonNullable<CoreSettings<Replica>['companion']>;

/** Beyond this number, the oldest consent is forgotten. Its call gives it again. */
const CONSENTS_MAX = 16;

export function withConsent(companionOf: CompanionOf): CompanionOf {
  return (ctx, start, machine, given) => {
    const inner = companionOf(ctx, start, machine, given);
    const core = given as PbftState;
    const consents = new Map<string, string>();

    let nextKey: string | undefined;

    /** The threads of one process trust each other. */
    function isOwn(token: unknown): boolean {
      const [own] = (core.settings.keys as KeySet).privateKeys;
      return (
        start.peersKey === undefined ||
        (own !== undefined && typeof token === 'string' && equalTags(operatorToken(own), token))
      );
    }

    function consent({ members, token }: Extract<MemberRequest, { kind: 'consent-to-members' }>): string | undefined {
      const { settings } = core;
      if (!isMember(core) || !mayFollow(settings, decodeMembers(members))) return undefined;
      const id = Buffer.from(members).toString('base64');
      if (isOwn(token) && !consents.has(id) && core.failedAt === undefined && !core.isSplit) {
        const cryptography = inEpoch(replicaCryptography(settings), epochIn(core));
        consents.set(id, cryptography.sign(stopDigest(settings, cryptography, members)));
        if (consents.size > CONSENTS_MAX) consents.delete(consents.keys().next().value as string);
      }
      return consents.get(id);
    }

    return {
      ...inner,
      answer(request: MemberRequest | undefined) {
        if (request?.kind === 'consent-to-members') return { signature: consent(request) };
        if (request?.kind !== 'member-report') return inner.answer(request);
        if (request.nextKey !== undefined && isOwn(request.token)) nextKey = request.nextKey;
        return { ...reportOf(core), nextKey };
      },
    };
  };
}

function reportOf(core: PbftState): MemberReport {
  const { settings, durable, lastExecuted, failedAt, isSplit = false } = core;
  const { nodes, credential } = settings;
  const isNew =
    credential?.kind === 'joined' && !durable.handovers?.some(({ members }) => members.keys.includes(credential.key));
  const role = isMember(core) ? 'member' : isNew ? 'candidate' : 'retired';
  const stable = durable.stable.sequence;
  return {
    epoch: epochIn(core),
    nodes,
    key: credential?.key,
    role,
    hasState: !needsState(core),
    lastExecuted,
    stable,
    failedAt,
    isLogFull: isLogFull(core),
    isSplit,
  };
}
