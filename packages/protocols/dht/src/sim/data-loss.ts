/** Wraps the DHT core so that a request can make a member lose its memory and its disk. The simulator's disks never do. */

import type { Core, Effects, Event } from '@troupe/protocol';
import type { Dht, DhtDurable, DhtOptions, DhtRecord, DhtState } from '../index.ts';

/** Takes effect only while the member's incarnation dates from epoch `since`, so that it is safe to repeat. */
export interface LoseData {
  readonly kind: 'lose-data';
  readonly since: number;
}

/** `disk` counts the losses. Records and acknowledgements of an earlier disk are ignored. */
export interface Losable extends Omit<Dht, 'State' | 'Durable' | 'Record' | 'Token' | 'Request'> {
  State: { readonly options: DhtOptions; disk: number; member: DhtState };
  Durable: { readonly disk: number; readonly member: DhtDurable | undefined };
  Record: { readonly disk: number; readonly record: DhtRecord };
  Token: number;
  Request: Dht['Request'] | LoseData;
}

export function withDataLoss(core: Core<Dht>): Core<Losable> {
  return {
    name: core.name,
    init: (options, durable) => ({ options, disk: durable?.disk ?? 0, member: core.init(options, durable?.member) }),
    fold: (durable, { disk, record }) => ({
      disk,
      member: core.fold?.(durable?.disk === disk ? durable.member : undefined, record),
    }),
    step(state, event, out) {
      const effects = onDisk(out, state);
      if (event.kind === 'request' && event.request.kind === 'lose-data') {
        if (state.member.view.me?.since !== event.request.since) return;
        state.disk++;
        state.member = core.init(state.options, undefined);
        core.step(state.member, { kind: 'start', now: event.now, restarted: true }, effects);
      } else if (!('token' in event) || event.token === state.disk) {
        core.step(state.member, event as Event<Dht>, effects);
      }
    },
  };
}

/** Provides the effects that the DHT core uses. */
function onDisk(out: Effects<Losable>, state: Losable['State']): Effects<Dht> {
  const effects: Partial<Effects<Dht>> = {
    send: (to, message) => out.send(to, message),
    setTimer: (timer, delay) => out.setTimer(timer, delay),
    persist: (_, record) => out.persist(state.disk, { disk: state.disk, record }),
    reply: (id, reply) => out.reply(id, reply),
    indicate: (indication) => out.indicate(indication),
    choose: (label, n) => out.choose(label, n),
    ignore: (reason) => out.ignore(reason),
  };
  return effects as Effects<Dht>;
}
