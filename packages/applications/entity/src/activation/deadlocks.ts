/**
 * Finds cycles of asks between entities, by edge chasing (Chandy, Misra and Haas).
 *
 * When an ask from a handler has waited behind another handler for a while, that handler sends a probe along its own asks.
 * If the probe returns, the ask that closes the cycle is rejected. It has not run. A probe passes a blocking handler only
 * if its origin has the greater token, so one ask of a cycle is rejected.
 */

import { actorError } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { nextPause } from '@troupe/protocol/internal';
import type { OutputGate } from '../delivery/output-gate.ts';
import type { Work } from '../delivery/work.ts';
import { Outcome } from '../routing/protocol.ts';
import { routerFor } from '../routing/router.ts';
import type { Activation } from './activation.ts';

/** The delay between checks, in milliseconds. It doubles while asks are blocked. */
const DELAY = { min: 100, max: 1_000 } as const;

export class Deadlocks {
  private readonly kernel: BareKernel;
  /** The asks from handlers that wait in each entity's queue. */
  private readonly blocked = new Map<Activation, Set<Work>>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
  }

  watch(activation: Activation, work: Work): void {
    const asks = this.blocked.get(activation);
    if (asks !== undefined) return void asks.add(work);
    this.blocked.set(activation, new Set([work]));
    this.checkLater(activation, DELAY.min);
  }

  unwatch(activation: Activation, work: Work): void {
    this.blocked.get(activation)?.delete(work);
  }

  onProbe(activation: Activation, probe: Work, path: readonly string[]): void {
    probe.answer([Outcome.Value, activation.awaiting.some(({ gate }) => gate.hostWaits > 0)]);
    if (path.length === 0) return;
    const isProbed = ({ origin }: Work): boolean => origin?.chain?.at(-1) === path.at(-1);
    for (const { work, gate } of activation.awaiting) if (isProbed(work)) this.forward(gate, path);
    const { writer } = activation.state;
    const asks = [...(this.blocked.get(activation) ?? [])].filter(isProbed);
    if (writer === undefined || asks.length === 0) return;
    if (writer.token === path[0]) for (const ask of asks) this.reject(activation, ask, 'TROUPE_ASK_DEADLOCK', path);
    else if (writer.token < (path[0] as string)) this.forward(writer, path);
  }

  private checkLater(activation: Activation, delay: number): void {
    this.kernel.timers.after(delay, () => {
      const asks = this.blocked.get(activation) as Set<Work>;
      const { writer } = activation.state;
      for (const ask of asks) {
        const chain = ask.origin?.chain ?? [];
        const at = writer?.asks?.size ? chain.indexOf(writer.token) : -1;
        if (ask.isCancelled()) asks.delete(ask);
        else if (at >= 0) this.reject(activation, ask, 'TROUPE_ASK_CYCLE', chain.slice(at));
      }
      if (asks.size === 0 || activation.isClosed) return void this.blocked.delete(activation);
      if (writer !== undefined) this.forward(writer, []);
      this.checkLater(activation, nextPause(DELAY, delay));
    });
  }

  private forward(gate: OutputGate, before: readonly string[]): void {
    if (before.includes(gate.token)) return;
    const payload = { op: 'probe', path: [...before, gate.token] };
    const targets = new Map([...(gate.asks ?? [])].map((ask) => [`${ask.type}/${ask.key}`, ask]));
    for (const { type, key } of targets.values())
      routerFor(this.kernel, type)
        .call({ type, key, kind: null, payload, timeout: DELAY.max })
        .catch(() => {});
  }

  private reject(
    activation: Activation,
    ask: Work,
    code: 'TROUPE_ASK_CYCLE' | 'TROUPE_ASK_DEADLOCK',
    tokens: readonly string[],
  ): void {
    const names = tokens.map((token) => token.slice(token.indexOf(' ') + 1));
    const path = [...names, names[0] as string];
    const message = `The ask '${ask.kind}' to ${path[0]} is part of a deadlock: ${path.join(' → ')}. Replace one of these asks with tell, or make its handler read-only.`;
    this.unwatch(activation, ask);
    this.kernel.host.log.error({ path }, 'deadlock: entities are waiting for replies from each other');
    ask.answer([Outcome.Error, actorError(code, message, { path, target: path[0], kind: ask.kind })]);
  }
}
