/** The false messages of a Byzantine replica. Each is built with that replica's own keys only. */
import type { NodeId } from '@troupe/protocol';
import { type Batch, type ClientRequest, makeBatch, parseBatch, parseRequest } from '../batch.ts';
import type { Cryptography } from '../cryptography.ts';
import { decode, encodeFrame, type Frame, seal, serialize } from '../frames.ts';
import { isSigned, type Message, type MessageOf, NULL_DIGEST, type SetEntry } from '../messages.ts';
import type { PbftState } from '../state.ts';

export interface Liar {
  readonly state: PbftState;
  readonly cryptography: Cryptography;
  /** Frames that the replica received or sent, oldest first. */
  readonly seen: readonly Uint8Array[];
  choose(label: string, n: number): number;
}

/** Returns the frames that go to `to` instead of a correct frame, or undefined to send the correct one. */
export type Lie = (liar: Liar, to: NodeId, frame: Frame, bytes: Uint8Array) => Uint8Array[] | undefined;

export function sealAs(
  { state: { settings }, cryptography }: Liar,
  to: string,
  message: Message,
  sender: string = settings.self,
): Uint8Array {
  return seal(cryptography, settings.group, sender, message, isSigned(message.kind) ? undefined : to);
}

export function flipLastBit(bytes: Uint8Array): Uint8Array {
  return bytes.length === 0
    ? Uint8Array.of(1)
    : Uint8Array.from(bytes, (byte, i) => (i === bytes.length - 1 ? byte ^ 1 : byte));
}

/** Proposes a changed batch, and votes for it too. */
function proposeInstead(
  liar: Liar,
  to: NodeId,
  frame: Frame,
  change: (batch: Batch) => Pick<Batch, 'time' | 'requests'>,
): Uint8Array[] | undefined {
  const {
    cryptography,
    state: { settings },
  } = liar;
  const { message, attachment } = frame;
  const original = attachment === null ? undefined : parseBatch(attachment, settings, cryptography);
  if (message.kind !== 'pre-prepare' || original === undefined) return undefined;
  const { time, requests } = change(original);
  const { digest, bytes } = makeBatch(time, requests, cryptography);
  const body = serialize(settings.group, settings.self, { ...message, digest });
  const prePrepare = encodeFrame(body, [cryptography.sign(cryptography.digest(body))], bytes);
  return [prePrepare, ...votesFor(liar, to, { ...message, digest })];
}

export function votesFor(liar: Liar, to: NodeId, vote: Omit<MessageOf<'prepare'>, 'kind'>): Uint8Array[] {
  return [sealAs(liar, to, { ...vote, kind: 'prepare' }), sealAs(liar, to, { ...vote, kind: 'commit' })];
}

/** Proposes one batch to half of the backups and another to the rest. */
export const equivocate: Lie = (liar, to, frame) => {
  if (frame.message.kind !== 'pre-prepare') return undefined;
  const isDeceived = (liar.state.settings.nodes.indexOf(to) + frame.message.sequence) % 2 === 1;
  return proposeInstead(liar, to, frame, ({ time, requests }) => ({ time: isDeceived ? time + 1 : time, requests }));
};

/** Invents requests, times, votes and reports, in its own name and in the names of others. */
export const forge: Lie = (liar, to, frame, bytes) => {
  const { settings } = liar.state;
  const { message } = frame;
  if (liar.choose('forge', 3) === 0) return undefined;
  switch (message.kind) {
    case 'pre-prepare':
      return proposeInstead(liar, to, frame, ({ time, requests }) =>
        message.sequence % 2 === 0
          ? { time: time + 1_000 * settings.clockSkewTicks, requests }
          : { time, requests: requests.map((request) => forgeRequest(liar, request)) },
      );
    case 'prepare':
    case 'commit': {
      const others = settings.nodes.filter((node) => node !== to && node !== settings.self);
      const victim = others[liar.choose('impersonate', others.length)] as NodeId;
      const distant = message.sequence + settings.logWindow + liar.choose('distant sequence', 1_000);
      return [
        sealAs(liar, to, { ...message, digest: NULL_DIGEST }, victim),
        sealAs(liar, to, { ...message, sequence: distant }),
        bytes,
      ];
    }
    case 'checkpoint':
      return [sealAs(liar, to, { ...message, digest: 'forged' })];
    case 'status': {
      const report = {
        kind: 'executed',
        first: message.lastExecuted + 1,
        digests: [NULL_DIGEST, NULL_DIGEST],
      } as const;
      return [
        sealAs(liar, to, { ...message, time: message.time + 1_000 * settings.clockSkewTicks }),
        sealAs(liar, to, report),
      ];
    }
    default:
      return [flipLastBit(bytes)];
  }
};

/** Changes a request's operation. The client's tags are out of reach, so the replica's own signature replaces them. */
function forgeRequest({ state: { settings }, cryptography }: Liar, request: ClientRequest): ClientRequest {
  const body = serialize(settings.group, request.client, {
    ...request.message,
    operation: flipLastBit(request.message.operation),
  });
  const tag = cryptography.sign(cryptography.digest(body));
  return (
    parseRequest(
      encodeFrame(
        body,
        request.tags.map(() => tag),
      ),
      settings,
      cryptography,
    ) ?? request
  );
}

/** Resends old frames, and proposes each request twice. */
export const replay: Lie = (liar, to, frame, bytes) => {
  const { seen, state } = liar;
  const proposal = proposeInstead(liar, to, frame, ({ time, requests }) => ({
    time,
    requests: [...requests, ...requests].slice(0, state.settings.batchRequestsMax),
  }));
  if (proposal !== undefined || seen.length === 0 || liar.choose('replay', 3) !== 1) return proposal;
  return [bytes, seen[liar.choose('replayed frame', seen.length)] as Uint8Array];
};

/** Asks for view changes, misreports its P and Q sets, and as the new primary announces a false O set. */
export const lieInViewChange: Lie = (liar, to, { message }) => {
  const { settings, durable } = liar.state;
  if (message.kind === 'status') return [sealAs(liar, to, { ...message, wantedView: message.view + 1 })];
  if (message.kind === 'new-view' && message.view % settings.nodes.length === settings.nodes.indexOf(settings.self)) {
    return [sealAs(liar, to, { ...message, digests: message.digests.map(() => NULL_DIGEST) })];
  }
  if (message.kind !== 'view-change') return undefined;
  const invented = [1, 2, 3].map((i): SetEntry => [durable.stable.sequence + i, NULL_DIGEST, message.view - 1]);
  // The lie depends on the replica and not on chance, so that retransmissions repeat it.
  const lies: Partial<MessageOf<'view-change'>>[] = [
    { prepared: [], prePrepared: [] },
    { prepared: invented, prePrepared: invented },
    {
      certificate: [
        sealAs(liar, to, { kind: 'checkpoint', sequence: 1_000 * settings.checkpointInterval, digest: 'forged' }),
      ],
    },
  ];
  return [sealAs(liar, to, { ...message, ...lies[settings.nodes.indexOf(settings.self) % lies.length] })];
};

/** Serves wrong chunks, batches and certificates. */
export const corruptState: Lie = (liar, to, { message }) => {
  if (message.kind === 'state') return [sealAs(liar, to, { ...message, data: flipLastBit(message.data) })];
  if (message.kind === 'batch') return [sealAs(liar, to, { ...message, batch: flipLastBit(message.batch) })];
  if (message.kind !== 'stable') return undefined;
  const own = decode(message.certificate[0], liar.state.settings.group)?.message;
  const forged = own?.kind === 'checkpoint' ? sealAs(liar, to, { ...own, digest: 'forged' }) : new Uint8Array(0);
  return [sealAs(liar, to, { ...message, certificate: message.certificate.map(() => forged) })];
};
