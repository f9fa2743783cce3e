/**
 * The textbook properties of broadcast, checked against a history of broadcasts, deliveries and crashes. Each check
 * returns a description of every violation.
 */
import type { NodeId } from '@troupe/protocol';

export type History = readonly (
  | { readonly kind: 'broadcast'; readonly node: NodeId; readonly message: string }
  | { readonly kind: 'deliver'; readonly node: NodeId; readonly from: NodeId; readonly message: string }
)[];

/** The ordered history of one run, and the nodes that never crashed. */
export interface Outcome {
  readonly history: History;
  readonly nodes: readonly NodeId[];
  readonly correct: readonly NodeId[];
}

export type Property = (outcome: Outcome) => string[];

/**
 * Every correct node delivers each message from a correct node. For reliable broadcast, this is validity plus
 * agreement.
 */
export const validity: Property = ({ history, correct }) =>
  broadcasts(history)
    .filter(({ node }) => correct.includes(node))
    .flatMap(({ node, message }) =>
      missing(history, correct, message).map((id) => `${id} never got ${message} of correct ${node}`),
    );

export const noDuplication: Property = ({ history, nodes }) =>
  nodes.flatMap((id) => {
    const delivered = deliveries(history, id);
    return delivered
      .filter((message, index) => delivered.indexOf(message) !== index)
      .map((message) => `${id} got ${message} again`);
  });

export const noCreation: Property = ({ history }) =>
  history.flatMap((entry, index) => {
    if (entry.kind !== 'deliver') return [];
    const origin = history.findIndex(
      ({ kind, node, message }) => kind === 'broadcast' && node === entry.from && message === entry.message,
    );
    return origin >= 0 && origin < index
      ? []
      : [`${entry.node} got ${entry.message}, which ${entry.from} had not broadcast`];
  });

/** If a correct node delivers a message, every correct node does. */
export const agreement: Property = (outcome) => agreeOn(outcome, outcome.correct);

/** If any node delivers a message, every correct node does. */
export const uniformAgreement: Property = (outcome) => agreeOn(outcome, outcome.nodes);

/** Each node delivers a prefix of each sender's messages, in order. */
export const fifoOrder: Property = ({ history, nodes }) =>
  nodes.flatMap((origin) => {
    const sent = broadcasts(history).flatMap(({ node, message }) => (node === origin ? [message] : []));
    return nodes.flatMap((id) => {
      const got = deliveries(history, id).filter((message) => sent.includes(message));
      return got.some((message, index) => message !== sent[index])
        ? [`${id} got ${got} of ${origin}, who sent ${sent}`]
        : [];
    });
  });

/** No node delivers a message before those that its sender had already broadcast or delivered. */
export const causalOrder: Property = ({ history, nodes }) => {
  const causes = new Map<string, string[]>();
  const past = new Map<NodeId, string[]>(nodes.map((id) => [id, []]));
  const violations: string[] = [];
  for (const { kind, node, message } of history) {
    const seen = past.get(node) ?? [];
    if (kind === 'broadcast') {
      causes.set(message, [...seen]);
    } else {
      const got = deliveries(history, node);
      for (const cause of causes.get(message) ?? []) {
        const at = got.indexOf(cause);
        if (at < 0 || at > got.indexOf(message)) violations.push(`${node} got ${message} before its cause ${cause}`);
      }
    }
    // Transitive causes are already in `seen`, unless a violation has been reported for this delivery.
    if (!seen.includes(message)) seen.push(message);
  }
  return violations;
};

/** For any two nodes, the deliveries of one are a prefix of the deliveries of the other. */
export const totalOrder: Property = ({ history, nodes }) =>
  nodes.flatMap((one) =>
    nodes.flatMap((other) => {
      const [mine, theirs] = [deliveries(history, one), deliveries(history, other)];
      const differs = mine.findIndex((message, index) => index < theirs.length && message !== theirs[index]);
      return one < other && differs >= 0
        ? [`${one} and ${other} differ at place ${differs}: ${mine[differs]}, ${theirs[differs]}`]
        : [];
    }),
  );

function broadcasts(history: History) {
  return history.filter(({ kind }) => kind === 'broadcast');
}

function deliveries(history: History, id: NodeId): string[] {
  return history.flatMap(({ kind, node, message }) => (kind === 'deliver' && node === id ? [message] : []));
}

function missing(history: History, ids: readonly NodeId[], message: string): NodeId[] {
  return ids.filter((id) => !deliveries(history, id).includes(message));
}

function agreeOn({ history, correct }: Outcome, witnesses: readonly NodeId[]): string[] {
  const delivered = new Set(witnesses.flatMap((id) => deliveries(history, id)));
  return [...delivered].flatMap((message) =>
    missing(history, correct, message).map((id) => `${id} never got ${message}, which another did`),
  );
}
