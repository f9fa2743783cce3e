/**
 * Readable titles for the properties and conditions of the built-in simulations and the examples. A released name is
 * an id that scripts match in JSON, so it cannot change. Give a new property a readable name instead of a title.
 */

type Titles = Readonly<Record<string, string>>;

const COMMIT: Titles = {
  'a vote that is told is durable': 'a vote is durable before it is sent',
  'nobody is in doubt': 'no participant is in doubt',
};

/** The titles of the simulations in `examples/`, by the name of the example's folder and simulation. */
export const EXAMPLE_TITLES: Readonly<Record<string, Titles>> = {
  bank: {
    'a transfer is refused': 'a transfer is rejected',
    'nobody knows what became of a transfer': 'the outcome of a transfer is unknown',
  },
  checkpoint: {
    'something is under way between nodes': 'a message is in flight between nodes',
    'one that a worker node began is whole': 'a checkpoint that a worker node started is complete',
    'a checkpoint is given up, as a node ends': 'a checkpoint is aborted because a node exits',
    'a checkpoint is taken after a node has ended': 'a checkpoint is taken after a node has exited',
  },
  deadlock: {
    'who was seen in a deadlock never eats again': 'a philosopher in a detected deadlock never eats again',
    'a deadlock is seen': 'a deadlock is detected',
    'a snapshot whose states alone look like one': 'the states of a snapshot, without its channels, suggest a deadlock',
    'somebody eats': 'a philosopher eats',
  },
  'leader-election': {
    'everybody knows the leader, once somebody has called for one': 'every node knows the leader after an election',
    'several put themselves forward': 'several nodes start an election',
    'an election is called after one has ended': 'an election starts after another has completed',
  },
  'lost-token': {
    'there are never two': 'at most one node holds a token',
    'what was seen to be lost is nowhere': 'no node holds a token that was detected as lost',
    'somebody has one': 'a node holds a token',
    'one is made for a lost one': 'a lost token is replaced',
    'a snapshot shows it under way': 'a snapshot shows the token in flight',
    'it is seen to be lost': 'the loss of the token is detected',
  },
  'mutual-exclusion': {
    'nobody waits at an open door': 'no node waits while the critical section is free',
    'two ask with equal clocks': 'two requests have equal timestamps',
    'one asks while another is inside': 'a node requests the critical section while another holds it',
  },
  termination: {
    'what was seen to have ended has ended': 'no node is working after termination is detected',
    'its end is seen': 'termination is detected',
    'a snapshot shows somebody at work': 'a snapshot shows a working node',
    'a snapshot shows nobody at work, and work under way': 'a snapshot shows idle nodes and work in flight',
  },
};

/** The titles by simulation and property name. */
export const TITLES: Readonly<Record<string, Titles>> = {
  ...EXAMPLE_TITLES,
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
