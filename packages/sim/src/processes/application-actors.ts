/** Tells the application's actors from Troupe's, whose heartbeats and internal state would fill every report. */
import type { Cell } from '@troupe/actors';

/** The folder that holds Troupe's packages. This module is `sim/FOLDER/processes/FILE` in it. */
const TROUPE = `${import.meta.url.split('/').slice(0, -4).join('/')}/`;

/** The members of a replicated group count as Troupe's, although the application's module defines them. */
export function isApplicationActor({ type: { core, url } }: Cell): boolean {
  return core === undefined && !url.startsWith(TROUPE) && !url.startsWith('troupe:');
}
