/** Reports the connection of each node, and the membership view, in `system.health`. */

import type { HealthState, Kernel } from '@troupe/actors';
import { Monitor } from '@troupe/actors/host';

function addCheck(kernel: Kernel, name: string, assess: () => readonly [HealthState, string]): void {
  const part = { type: 'broker', name } as const;
  kernel.use(Monitor).add(part, () => {
    const [state, reason] = assess();
    return { parts: [{ ...part, state, reason }] };
  });
}

/** For a node that has a connection of its own. */
export function monitorConnection(kernel: Kernel, broker: string, isConnected: () => boolean): void {
  addCheck(kernel, 'connection', () =>
    isConnected()
      ? ['ok', `The node is connected to ${broker}.`]
      : ['not-ready', `The node is not connected to ${broker}.`],
  );
}

/** Actors and protocols work without the view, so a process that is not in it stays ready. */
export function monitorView(kernel: Kernel, viewStore: string, isInView: () => boolean): void {
  addCheck(kernel, 'view', () =>
    isInView()
      ? ['ok', 'The process is in the membership view.']
      : ['degraded', `The process is not in the membership view. ${viewStore} may be unavailable.`],
  );
}
