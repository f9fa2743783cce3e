/** Applies changed concurrency limits to the runs that wait. A semaphore otherwise learns its limit only from a run's message. */

import { System } from '@troupe/actors';
import { isStopping, kernelOf } from '@troupe/entity/extension';
import { readStates } from '@troupe/entity/internal';
import { isTransient } from '@troupe/protocol/internal';
import type { Lifetime } from '@troupe/service-kit';
import type { Definition } from './options.ts';
import { limitOf, Slots, type SlotsState } from './slots.ts';

/** In milliseconds. The first delay keeps the pass out of the start, and lets a host that has left finish its messages. */
const DELAY = { first: 1_000, retry: 10_000 } as const;

/** Call it when the service starts. A host makes a pass then, and after a host of another version has left. */
export function applyLimits(lifetime: Lifetime, definitions: readonly Definition[]): void {
  const { host } = lifetime;
  const kernel = kernelOf(host.owner);
  const cluster = host.owner instanceof System ? host.owner.cluster : undefined;
  if (definitions.length === 0 || cluster?.role === 'client') return;
  const isStopped = (): boolean => lifetime.isClosed || isStopping(host.owner, 'workflow');
  const apply = async ([slot, { limit, head, tail }]: readonly [string, SlotsState]): Promise<void> => {
    const definition = definitions.find(({ name }) => name === slot.split('/')[0]);
    if (definition === undefined || head === tail || limit === limitOf(definition, slot)) return;
    await Slots.refOn(kernel as never, slot).ask.wake(limitOf(definition, slot));
  };
  const pass = async (): Promise<void> => {
    try {
      for (let after: string | undefined, isFirst = true; (isFirst || after) && !isStopped(); isFirst = false) {
        const { states, last } = await readStates<SlotsState>(kernel, Slots.name, after);
        await Promise.all(states.map(apply));
        after = last;
      }
    } catch (err) {
      if (isStopped()) return;
      if (isTransient(err)) passIn(DELAY.retry);
      else host.log.warn({ err }, 'the concurrency limits of waiting runs could not be checked');
    }
  };
  let cancel = host.after(DELAY.first, pass);
  const passIn = (delay: number): void => {
    cancel();
    cancel = host.after(delay, pass);
  };
  lifetime.onClose(() => cancel());
  if (cluster === undefined) return;
  // Until the last host with the former code has left, its runs keep sending the former limit.
  let { members } = cluster.view;
  const onChange = (): void => {
    const { members: now } = cluster.view;
    const own = now.find(({ process }) => process === cluster.process)?.version;
    const left = members.filter(({ incarnation }) => !now.some((each) => each.incarnation === incarnation));
    if (left.some(({ version }) => version === '' || version !== own)) passIn(DELAY.first);
    members = now;
  };
  lifetime.onClose(cluster.watch(onChange));
}
