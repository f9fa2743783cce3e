/** Switches a simulated table from the oldest version in its program to the latest, while clients call it. */
import type { AnyShape } from '@troupe/protocol';
import type { ClientWorld } from '@troupe/sim';
import type { Switch, VersionRange } from '@troupe/state-machine/internal';
import type { HandlerRequest } from '../core/handlers.ts';
import type { HandlerReply } from '../core/outcome.ts';
import { SWITCH } from '../core/table/table-layer.ts';

const RESEND_TICKS = 200;

export const isSwitch = (request: HandlerRequest): request is HandlerRequest<string, Switch> =>
  request.handler === SWITCH;

/**
 * Makes one switch or several, each at a random moment.
 *
 * @param faultTicks every switch begins before this time
 * @param deadline no switch is sent from this time on
 */
export function startUpgrades(
  world: ClientWorld<AnyShape>,
  { oldest, latest }: VersionRange,
  faultTicks: number,
  deadline: number,
): void {
  for (let from = oldest, at = 0; from < latest;) {
    const to = latest - world.choose('versions left for later', latest - from);
    let hasSwitched = false;
    // A repeated switch has no effect, and any member may be down or cut off.
    const send = (): void => {
      if (hasSwitched || world.now >= deadline) return;
      world.after(RESEND_TICKS, send);
      for (const node of world.nodes)
        world.request(node, { handler: SWITCH, payload: { to } }, (reply: HandlerReply) => {
          hasSwitched ||= 'value' in reply;
        });
    };
    at += world.choose('time of the switch', faultTicks - at);
    world.after(at, send);
    from = to;
  }
}
