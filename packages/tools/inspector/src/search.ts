/** Matches names against the parameter `search`. Every word of it must occur, in any case. An exact name comes first. */

import type { Params } from './answers.ts';

interface ActorName {
  readonly type: string;
  readonly name?: string | undefined;
  readonly id: number | string;
}

export function matcher({ search = '' }: Params): (text: string) => boolean {
  const words = search.toLowerCase().match(/\S+/g) ?? [];
  return (text) => words.every((word) => text.toLowerCase().includes(word));
}

/** Returns the items whose name is the searched text, and then the others. Both keep their order. */
export function exactFirst<T>(items: readonly T[], isExact: (item: T) => boolean): T[] {
  return items.toSorted((a, b) => Number(isExact(b)) - Number(isExact(a)));
}

export function exactMatcher({ search = '' }: Params): (item: { readonly name: string }) => boolean {
  const wanted = search.trim().toLowerCase();
  return ({ name }) => name.toLowerCase() === wanted;
}

export function exactActorMatcher(params: Params): (node: string, actor: ActorName) => boolean {
  const isExact = exactMatcher(params);
  return (node, actor) => isExact({ name: nameOf(actor) }) || isExact({ name: `${node}/${nameOf(actor)}` });
}

const nameOf = ({ type, name, id }: ActorName): string => name ?? `${type}#${id}`;

/** Finds an actor as lists and logs spell it: `orders`, `n1/orders`, `Counter#2` or `n1/Counter#2`. */
export function actorMatcher(params: Params): (node: string, actor: ActorName) => boolean {
  const matches = matcher(params);
  const hasNode = params['search']?.includes('/') === true;
  return (node, actor) => matches(`${hasNode ? `${node}/` : ''}${nameOf(actor)} ${actor.type}`);
}
