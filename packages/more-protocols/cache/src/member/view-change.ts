/**
 * Replaces the view when members come, go or stop answering. The coordinator is the first member, by rank, that answers.
 *
 * 1. Probe: ask all members for their status. The cache keeps serving.
 * 2. Prepare: the chosen members, which must be a quorum, leave their view and report their copies.
 * 3. Install and activate the view that follows from the reports.
 *
 * Concurrent coordinators are safe, because a member promises each view number once. An attempt that fails leaves members
 * that do not serve, and their next sweep tries again.
 */
import { compareIds, type NodeId } from '@troupe/protocol';
import { askWhenFree, type MemberRef } from '../directory.ts';
import type { MemberStatus } from '../messages.ts';
import type { CacheSettings } from '../settings.ts';
import { isReplicated, nextView, type View } from '../view.ts';
import type { Member } from './member.ts';

type Candidate = MemberStatus & { readonly ref: MemberRef };

/** Orders member ids, with the voters first. */
export function byRank({ voters }: CacheSettings): (a: string, b: string) => number {
  const isVoter = (id: string): number => Number(voters.some((voter) => voter.id === id));
  return (a, b) => isVoter(b) - isVoter(a) || compareIds(a as NodeId, b as NodeId);
}

export async function changeViewIfNeeded(member: Member): Promise<void> {
  const { host, settings, id: self } = member;
  const options = { timeout: settings.quorumTimeout };
  const ask = <T>(send: () => Promise<T>): Promise<T> => askWhenFree(host, options.timeout, send);

  const probes = [...member.directory.refs.values()].map(async (ref) => ({
    ...(await ask(() => ref.ask.probe(self, options))),
    ref,
  }));
  const { signature } = member.status();
  const answered = (await Promise.allSettled(probes)).flatMap((probe) =>
    probe.status === 'fulfilled' && probe.value.signature === signature ? [probe.value] : [],
  );
  const chosen = connected(answered.toSorted((a, b) => byRank(settings)(a.id, b.id)));
  if (chosen[0]?.id !== self || !member.isQuorum(chosen.map(({ id }) => id)) || isAdequate(member.view, chosen)) return;
  if (isStillDiscovering(member, chosen)) return;

  const number = Math.max(...chosen.map(({ promised }) => promised)) + 1;
  const askAll = <T>(send: (candidate: Candidate) => Promise<T>): Promise<T[]> =>
    Promise.all(chosen.map((candidate) => ask(() => send(candidate))));
  const reports = await askAll(({ ref, incarnation }) => ref.ask.prepare({ number, incarnation }, options));
  if (!reports.every((report) => report !== undefined)) return;
  const next = nextView(settings, { id: `${number}/${member.incarnation}`, number }, reports);
  if ((await askAll(({ ref }) => ref.ask.install(next, options))).includes(false)) return;
  await askAll(({ ref }) => ref.ask.activate(next.view.id, options));

  const fields = { cache: settings.name, view: number, members: [...next.view.members.keys()] };
  const emptied = next.view.placements.filter(({ origin }) => origin === number).length;
  if (emptied > 0 && reports.some(({ view }) => view !== undefined))
    host.log.warn({ ...fields, partitions: emptied }, 'a cache lost the replicas of some keys, which start empty');
  else host.log.debug(fields, 'a cache changed its view');
}

/**
 * A restarted process finds the others one by one. With only some of them, it could not prove which view was the last, and
 * would empty the cache.
 */
function isStillDiscovering({ host, settings, view, startedAt }: Member, chosen: readonly Candidate[]): boolean {
  if (!settings.isClustered || view !== undefined || host.now() - startedAt >= settings.quorumTimeout) return false;
  return chosen.some(({ peers }) => peers.some((peer) => !chosen.some(({ id }) => id === peer)));
}

/** Returns members that can all see each other. Earlier ones are preferred. */
function connected(candidates: readonly Candidate[]): Candidate[] {
  const chosen: Candidate[] = [];
  for (const next of candidates)
    if (chosen.every(({ id, peers }) => peers.includes(next.id) && next.peers.includes(id))) chosen.push(next);
  return chosen;
}

/** Whether exactly these members serve in the view, and no learner is waiting to become a holder. */
function isAdequate(view: View | undefined, members: readonly Candidate[]): boolean {
  if (view?.members.size !== members.length || members.some(({ serving }) => serving !== view.id)) return false;
  return members.some(({ isCopying }) => isCopying) || isReplicated(view);
}
