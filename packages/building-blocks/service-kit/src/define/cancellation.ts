/** Notifies the members when the signal of a request aborts, for a core that can stop working on a request. */
import { onAbort } from '@troupe/actors/internal';
import { askMember } from '../ask-member.ts';
import type { ClientHost } from '../client-host.ts';
import { TIMEOUT_DEFAULT } from '../request-options.ts';
import type { CallPlan } from './call.ts';
import type { Members } from './members.ts';

/** @internal Returns the request with a token that identifies it, and the request that cancels it by that token. */
export type Cancellation = (request: unknown, token: string) => { readonly request: unknown; readonly cancel: unknown };

/** By kernel. In a simulation, random ids alone may be equal. */
const counts = new WeakMap<object, number>();

function newToken(host: ClientHost): string {
  const count = counts.get(host.kernel) ?? 0;
  counts.set(host.kernel, count + 1);
  return `${host.process ?? ''}/${host.node}/${count}/${host.randomId()}`;
}

/** Runs a call that has a signal. The cancellation leaves within `abort()`, so it precedes the caller's later requests. */
export async function runCancellable(
  host: ClientHost,
  members: Members,
  plan: CallPlan,
  cancellation: Cancellation,
  run: (plan: CallPlan) => Promise<unknown>,
): Promise<unknown> {
  const { request, cancel } = cancellation(plan.request, newToken(host));
  const stopListening = onAbort(plan.signal as AbortSignal, () => {
    for (const id of plan.member === undefined ? members.inOrder : [plan.member]) {
      const ref = members.reachable(id);
      // If this fails, the member works on the request until its timeout.
      if (ref !== undefined)
        void askMember(host, ref, { kind: 'request', request: cancel }, { timeout: TIMEOUT_DEFAULT });
    }
  });
  try {
    return await run({ ...plan, request });
  } finally {
    stopListening();
  }
}
