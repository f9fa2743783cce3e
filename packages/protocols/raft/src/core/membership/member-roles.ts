/** The configuration in force at a member, and the member's role in it. */
import type { NodeId } from '@troupe/protocol';
import type { Configuration, Entry } from '../log/entry.ts';
import type { Share } from '../replication/progress.ts';
import type { Leadership, Step } from '../state.ts';

export function configurationOf({ state, rules }: Step): Configuration {
  const { configurations, commitIndex } = state.volatile;
  return rules.configurationInForce(configurations, commitIndex).configuration;
}

export function isVoter({ voters, outgoing }: Configuration, node: NodeId): boolean {
  return voters.includes(node) || outgoing.includes(node);
}

export function isMember(configuration: Configuration, node: NodeId): boolean {
  return isVoter(configuration, node) || configuration.learners.includes(node);
}

/** Whether the change from `before` to `after` removes the node. */
export function isRemoved(before: Configuration, after: Configuration, node: NodeId): boolean {
  return isMember(before, node) && !isMember(after, node);
}

/**
 * Returns which entries the leader sends to a peer.
 *
 * A witness, in any configuration that may still apply, gets only entries that are durable at the leader. Otherwise the
 * leader could crash and lose its newest entry. The witness's log would then be longer than every log with commands,
 * and no member could be elected.
 *
 * A peer without a vote gets only committed entries. 1. n2 appends a configuration that promotes the learner n1, and is
 * partitioned. 2. n3 leads, and its newest entry reaches only n1. 3. n3 fails. n2 needs the vote of n1, whose log is
 * longer, and n1 still considers itself a learner. The same applies to a former voter, which may already know that it
 * has lost its vote. A voter receives the entry that promotes it before any later entry.
 */
export function shareOf(step: Step, node: NodeId): Share {
  const { configurations } = step.state.volatile;
  if (configurations.some(({ configuration }) => configuration.witnesses.includes(node))) return 'durable';
  return isVoter(configurationOf(step), node) ? 'appended' : 'committed';
}

export function isSelfVoter(step: Step): boolean {
  return isVoter(configurationOf(step), step.state.settings.self);
}

/**
 * Whether this member may have to campaign: it is a voter in the latest or the last committed configuration. 1. A
 * leader appends a configuration without itself. 2. It loses the leadership before anyone else has that entry. 3. The
 * others need its vote, but its log is longer, so only it can win.
 *
 * @paper Ongaro's thesis §4.2.2
 */
export function mayBeNeeded({ state }: Step): boolean {
  const { self } = state.settings;
  return state.volatile.configurations.some(({ configuration }) => isVoter(configuration, self));
}

/**
 * Whether the member has no usable machine, because it is a witness or missed commands as one. It cannot lead or answer
 * reads until it installs a full log snapshot.
 */
export function isBlind(step: Step): boolean {
  const { volatile, settings } = step.state;
  return volatile.isBlind || configurationOf(step).witnesses.includes(settings.self);
}

/**
 * Whether the leader must reject proposals because it is about to step down: during a transfer, or after its own
 * removal in a cluster with witnesses. In the latter case its last entry could reach only a witness, whose log would
 * then be longer than that of every possible leader.
 */
export function isLeaving(step: Step, { transfer }: Leadership): boolean {
  const configuration = configurationOf(step);
  return transfer !== null || (configuration.witnesses.length > 0 && !isVoter(configuration, step.state.settings.self));
}

/** Whether an entry is a command without its data, as a witness receives it. */
export function isBlank({ kind, bytes }: Entry): boolean {
  return kind === 'command' && bytes === 0;
}
