/** Collects the replies of a call with `where` or `same`. */
import { decodeValue, isSameValue } from '@troupe/codec';
import { fingerprint, type NodeId } from '@troupe/protocol';
import { mustBe } from './handlers.ts';
import { failed, type HandlerReply } from './outcome.ts';
import { bytesOf, copyData } from './packing.ts';
import type { Round, RoundResult, WaitTests } from './state.ts';

/** Adds a reply to the round. Returns the round's result, or undefined while it needs more replies. */
export function countTested(
  round: Round,
  from: NodeId,
  given: HandlerReply,
  tests?: WaitTests,
): HandlerReply | undefined {
  const { replies, wait } = round;
  const groups = (round.groups ??= new Map<string, NodeId[]>());
  let reply = given;
  try {
    const key = 'value' in reply ? groupOf(round, copyData(reply.value), from, tests as WaitTests) : undefined;
    if (key !== undefined) groups.set(key, [...(groups.get(key) ?? []), from]);
  } catch (error) {
    // A malformed reply can make a test throw, and must not end the call while the others can still make a quorum.
    reply = failed(error, `test of ${wait.handler}`);
  }
  replies.set(from, reply);
  if ('error' in reply) round.failures++;
  const largest = largestGroup(round);
  if (largest.length === wait.size) {
    const members = wait.members.filter((member) => largest.includes(member));
    return { value: members.map((member) => (replies.get(member) as { readonly value: unknown }).value) };
  }
  if (largest.length + wait.members.length - replies.size >= wait.size) return undefined;
  if (wait.members.length - round.failures < wait.size) return reply;
  const { handler, size } = wait;
  const members = wait.members.filter((member) => replies.has(member) && !largest.includes(member));
  const message = `'${handler}' cannot get ${size} replies that pass its test, and may have taken effect. The replies of these members do not count: ${members.join(', ')}.`;
  return { error: { code: 'TROUPE_PROTOCOL_NO_QUORUM', kind: 'outcome-unknown', message, data: { handler, members } } };
}

/** Adds the results that do not count to the result of a round that has ended. */
export function withRejected(round: Round, result: HandlerReply): RoundResult {
  const counted = largestGroup(round);
  const rejected: [NodeId, unknown][] = [];
  for (const member of round.wait.members) {
    const reply = round.replies.get(member);
    if (reply !== undefined && 'value' in reply && !counted.includes(member)) rejected.push([member, reply.value]);
  }
  return { ...result, rejected };
}

const largestGroup = ({ groups }: Round): NodeId[] =>
  groups?.values().reduce((most, group) => (group.length > most.length ? group : most), []) ?? [];

/** Returns undefined for a reply that does not count. */
function groupOf(round: Round, value: unknown, from: NodeId, { where, same }: WaitTests): string | undefined {
  const verdict = where === undefined || where(value, from);
  // A promise is truthy, so an asynchronous check of a signature would accept every reply.
  mustBe(!(verdict instanceof Promise), "'where' to be synchronous", 'a promise');
  return verdict ? keyOf(round, same?.(value, from)) : undefined;
}

/** Returns the key of the group whose replies have given this result of `same`. */
function keyOf(round: Round, result: unknown): string {
  if (typeof result !== 'object' || result === null) return fingerprint(result);
  const results = (round.sameResults ??= []);
  const at = results.findIndex((bytes) => isSameValue(decodeValue(bytes), result));
  return `#${at === -1 ? results.push(bytesOf(result, 'result of same')) - 1 : at}`;
}
