/** The actor that receives the replicas' indications on a handle's node and passes them to the handle. */
import { defineActor } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { PbftIndication } from '../index.ts';

/** An event that one replica reports. A faulty replica may report events that did not happen. */
export interface PbftEvent {
  /** The replica that reports the event. */
  readonly node: NodeId;
  readonly indication: PbftIndication;
}

/** The callbacks of this thread's handles, by a random id. A listener restored from a snapshot finds none, and stops. */
export const receivers: Map<string, (event: PbftEvent) => void> = new Map();

export const PbftListener = defineActor(import.meta, 'PbftListener', {
  init: (id: string) => ({ id }),
  on: {
    indication({ id }, event: PbftEvent, ctx): void {
      const receive = receivers.get(id);
      if (receive === undefined) void ctx.stop();
      else receive(event);
    },
  },
});
