/** Matches names against the parameter `search`. Every word of it must occur, in any case. */

import type { Params } from './answers.ts';

interface ActorName {
  readonly type: string;
  readonly name?: string | undefined;
  readonly id: number;
}

export function matcher({ search = '' }: Params): (text: string) => boolean {
  const words = search.toLowerCase().match(/\S+/g) ?? [];
  return (text) => words.every((word) => text.toLowerCase().includes(word));
}

/** Finds an actor as lists and logs spell it: `orders`, `n1/orders`, `Counter#2` or `n1/Counter#2`. */
export function actorMatcher(params: Params): (node: string, actor: ActorName) => boolean {
  const matches = matcher(params);
  const hasNode = params['search']?.includes('/') === true;
  return (node, { type, name, id }) => matches(`${hasNode ? `${node}/` : ''}${name ?? `${type}#${id}`} ${type}`);
}
