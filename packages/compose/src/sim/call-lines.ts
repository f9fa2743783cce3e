/** Describes the calls of a failed run as the user's program would make them. */
import { type AnyShape, preview } from '@troupe/protocol';
import type { Simulation } from '@troupe/sim';
import type { HandlerRequest } from '../core/handlers.ts';
import type { HandlerReply } from '../core/outcome.ts';
import { isSwitch } from './upgrades.ts';

type Calls = Parameters<NonNullable<Simulation<AnyShape>['describeCalls']>>[0];

/** Returns one line for each call: its ticks, its member, and its result. */
export function callLines(calls: Calls): string[] {
  const rows = withoutRepeatedSwitches(calls).map(({ node, at, request, replied }) => ({
    ticks: `${at}..${replied?.at ?? ''}`,
    text: `${node}  ${callText(request, replied?.reply)}`,
  }));
  const width = Math.max(...rows.map(({ ticks }) => ticks.length));
  return rows.map(({ ticks, text }) => `ticks ${ticks.padEnd(width)}  ${text}`);
}

function callText(request: HandlerRequest, reply: HandlerReply | undefined): string {
  if (isSwitch(request)) return `upgrade() to version ${request.payload.to}${reply ? '' : ' has no result'}`;
  const call = `${request.handler}(${request.payload === undefined ? '' : preview(request.payload)})`;
  if (reply === undefined) return `${call} has no result`;
  return 'value' in reply ? `${call} returns ${preview(reply.value)}` : `${call} fails with ${reply.error.code}`;
}

/** A switch is sent many times. It takes effect between the first request and the first success. */
function withoutRepeatedSwitches(calls: Calls): Calls {
  const switches = Map.groupBy(
    calls.filter(({ request }) => isSwitch(request)),
    ({ request }) => request.payload.to,
  );
  return calls.flatMap((call) => {
    if (!isSwitch(call.request)) return call;
    const all = switches.get(call.request.payload.to) ?? [];
    if (call !== all[0]) return [];
    const successes = all.flatMap(({ replied }) => (replied && 'value' in replied.reply ? replied : []));
    const [first] = successes.sort((a, b) => a.at - b.at);
    return { node: call.node, at: call.at, request: call.request, ...(first && { replied: first }) };
  });
}
