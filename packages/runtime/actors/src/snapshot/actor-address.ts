/** The representation of refs in a snapshot. */

/**
 * Identifies an actor in a snapshot. Snapshots contain addresses instead of refs, because a ref belongs to a running
 * system. Convert one to a ref with `system.actorAt`.
 */
export class ActorAddress {
  /** The name of the actor's node. A node outside the snapshot, in another process, is named `process/node`. */
  readonly node: string;
  /** The actor's id, which is unique on its node. */
  readonly id: number;
  /** The key (`url#name`) of the actor's definition. */
  readonly definition: string;
  /** The actor's name, if it has one and it was known. */
  readonly name: string | undefined;

  constructor(node: string, id: number, definition: string, name: string | undefined) {
    this.node = node;
    this.id = id;
    this.definition = definition;
    this.name = name;
  }

  /** Formats the address like a ref: `n2/Counter#17`, or `n2/counter` for a named actor. */
  toString(): string {
    return actorText(this);
  }
}

/** Identifies an actor within a snapshot. */
export const keyOf = ({ node, id }: { readonly node: string; readonly id: number }): string => `${node}/${id}`;

export const actorText = ({ node, id, definition, name }: Omit<ActorAddress, 'toString'>): string =>
  `${node}/${name ?? `${definition.slice(definition.lastIndexOf('#') + 1)}#${id}`}`;
