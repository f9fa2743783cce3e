/** Reads and isolates one member of a group, on the member's node. */

import type { BareKernel, Cell } from '@troupe/actors/host';
import { peerLinksOf } from '@troupe/actors/internal';
import type { MemberDetail, Params } from '../answers.ts';
import { RequestError } from '../errors.ts';
import { shown } from '../preview.ts';
import { findActor } from './actors.ts';

/** The protocol under which the members of every `defineService` register. */
export const DEFINED = 'service';

export async function readMember(kernel: BareKernel, params: Params): Promise<MemberDetail> {
  const cell = await findActor(kernel, params);
  const { isIsolated } = linksOf(cell);
  // Only the user's core is shown. The options, and the states of Troupe's own members, can hold private keys.
  const values =
    params['protocol'] === DEFINED ? statesOf('state', (cell.state as { core: { core: unknown } }).core.core) : [];
  return { id: cell.ref.name ?? '', type: cell.type.name, isIsolated, values: shown(params, values) };
}

export const setIsolated =
  (isIsolated: boolean) =>
  async (kernel: BareKernel, params: Params): Promise<void> => {
    linksOf(await findActor(kernel, params)).isIsolated = isIsolated;
  };

function linksOf(cell: Cell): { isIsolated: boolean } {
  const links = peerLinksOf(cell);
  if (links === undefined) throw new RequestError(503, `The member ${cell.ref.name} is not running its protocol.`);
  return links;
}

/** Returns the state of the handlers of `protocol` or `replicated` and of their parts, or else the core's state. */
function statesOf(label: string, state: unknown): [label: string, state: unknown][] {
  // The state of `withSnapshots` wraps that of its core.
  if (['topology', 'recordings', 'core'].every((field) => field in Object(state)))
    return statesOf(label, Object(state).core);
  const top = Object(Object(state).layers?.[0] ?? state);
  if (!['format', 'runs', 'data'].every((field) => field in top)) return [[label, state]];
  const parts = Object.entries(top.parts ?? {}).flatMap(([name, part]) => statesOf(`${label} of ${name}`, part));
  return [[label, top.data], ...parts];
}
