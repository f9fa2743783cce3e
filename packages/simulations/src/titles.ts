/**
 * Readable titles for the properties and conditions of the built-in simulations. A released name is an id that scripts
 * match in JSON, so it cannot change. Give a new property a readable name instead of a title.
 */

type Titles = Readonly<Record<string, string>>;

const COMMIT: Titles = {
  'a vote that is told is durable': 'a vote is durable before it is sent',
  'nobody is in doubt': 'no participant is in doubt',
};

/** The titles by simulation and property name. */
export const TITLES: Readonly<Record<string, Titles>> = {
  broadcast: {
    'one order, of what was said, and nothing twice': 'only broadcast messages are delivered, once and in one order',
    'correct nodes deliver what any has delivered, and what correct ones have said':
      'correct nodes deliver every message that any node delivered or a correct node broadcast',
    'all nodes deliver what all have said': 'all nodes deliver the messages of all nodes',
    'a message is delivered after the first node, which led, has crashed':
      'a message is delivered after the first leader has crashed',
    'somebody is ahead': 'a node has delivered more messages than another',
    'all deliver all': 'every node delivers every message',
  },
  commit: COMMIT,
  'three-phase-commit': COMMIT,
  raft: {
    'what counts is on disk': 'counted votes and acknowledgements are durable',
    'commits are of the term of their leader': 'a leader commits by counting only entries of its own term',
    'configurations follow one another': 'configurations change one valid step at a time',
    'nothing goes back': 'terms, commit indexes and applied indexes never decrease',
    'a lease keeps others from office': 'no other leader can be elected during a lease',
    'all that was asked for is done, and all members agree': 'every request completes, and all members agree',
    'a lease read is answered at once': 'a lease read is answered immediately',
    'a lease read is refused': 'a lease read is rejected',
    'session: session-expired': 'a command is rejected because its session has expired',
    'a leader hands its office over': 'leadership is transferred',
    'a member is told that it was removed': 'a member is notified of its removal',
    'refused: disk-failed': 'a request is rejected because the disk has failed',
    'refused: no-lease': 'a request is rejected because the leader has no lease',
    'refused: transferring': 'a request is rejected during a leadership transfer',
    'what a disk refused is written anew': 'a failed disk write is retried',
    'a log snapshot that one leader broke off goes on with another':
      'a new leader resumes an interrupted log snapshot transfer',
    'a pre-vote is refused': 'a pre-vote is rejected',
    'an entry is committed that a spare was not sent':
      'an entry commits without being sent to a follower outside the thrifty quorum',
    'somebody leads a later term': 'a leader is elected in a later term',
  },
  snapshot: {
    'whoever asked for a snapshot is answered': 'every snapshot request is answered',
    'without crashes no snapshot is given up': 'no snapshot is aborted without a crash',
    'a snapshot with money under way': 'a snapshot has money in flight',
    'two snapshots at once': 'two snapshots run concurrently',
    'a snapshot is given up': 'a snapshot is aborted',
  },
};

/** Returns the title of a simulation's property or condition, which is its name unless it has another. */
export function titleOf(simulation: string, property: string): string {
  const titles = Object.hasOwn(TITLES, simulation) ? TITLES[simulation] : undefined;
  return titles !== undefined && Object.hasOwn(titles, property) ? (titles[property] as string) : property;
}

/** Returns the title of each name. */
export function titlesOf(simulation: string, names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, titleOf(simulation, name)]));
}

/** Adds the title of its property to a violation. */
export function withTitle<V extends { readonly property: string }>(
  simulation: string,
  violation: V,
): V & { readonly title: string } {
  return { ...violation, title: titleOf(simulation, violation.property) };
}
