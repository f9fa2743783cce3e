/** Reports the connection of each node, and the membership view, in `system.health`. */

import type { BrokerConnection, HealthState, Kernel } from '@troupe/actors';
import { Monitor } from '@troupe/actors/host';

function addCheck(kernel: Kernel, name: string, assess: () => readonly [HealthState, string]): void {
  const part = { type: 'broker', name } as const;
  kernel.use(Monitor).add(part, () => {
    const [state, reason] = assess();
    return { parts: [{ ...part, state, reason }] };
  });
}

/** For a node that has a connection of its own. */
export function monitorConnection(kernel: Kernel, broker: string, connected: () => BrokerConnection | undefined): void {
  addCheck(kernel, 'connection', () => {
    const connection = connected();
    if (connection === undefined) return ['not-ready', `The node is not connected to ${broker}.`];
    const { denial } = connection;
    return denial === undefined
      ? ['ok', `The node is connected to ${broker}.`]
      : ['degraded', `${broker} denies the node a subject (${denial}). Correct the permissions of its user.`];
  });
}

/** Actors and protocols work without the view, so a process that is not in it stays ready. */
export function monitorView(kernel: Kernel, viewStore: string, isInView: () => boolean): void {
  addCheck(kernel, 'view', () =>
    isInView()
      ? ['ok', 'The process is in the membership view.']
      : ['degraded', `The process is not in the membership view. ${viewStore} may be unavailable.`],
  );
}
