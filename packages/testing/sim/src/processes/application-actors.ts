/** Tells the application's actors from Troupe's, whose heartbeats and internal state would fill every report. */
import type { AnyDefinition, Cell } from '@troupe/actors';
import { keyOf } from '../actors/actor-states.ts';

/** The folder that holds Troupe's packages. This module is `sim/dist/processes/FILE` in it, or in a group of a checkout. */
const TROUPE = import.meta.url.replace(/(testing\/(?=sim\/src\/))?([^/]+\/){3}[^/]+$/, '');

/** Selects the actors of the given definitions, or by default all of the application's. */
export function shownActorFilter(definitions: readonly AnyDefinition[] | undefined): (actor: Cell) => boolean {
  const shown = new Set(definitions?.map(keyOf));
  return definitions === undefined ? isApplicationActor : ({ type }) => shown.has(type.key);
}

/** The members of a replicated group count as Troupe's, although the application's module defines them. */
export function isApplicationActor({ type: { core, url } }: Cell): boolean {
  return core === undefined && !isTroupeModule(url);
}

export const isTroupeModule = (url: string): boolean => url.startsWith(TROUPE) || url.startsWith('troupe:');
