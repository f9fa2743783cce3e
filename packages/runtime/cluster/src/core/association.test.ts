import { expect, it } from 'vitest';
import * as core from '../index.ts';

const OPTIONS = { segmentBytes: 100, windowBytes: 1_000, retransmitTicks: 3, keepAliveTicks: 10, timeoutTicks: 50 };

/** Connects a sender to a receiver over an ordered link on which a segment takes this many ticks. */
function connect(ticksPerSegment: number, change: (packet: core.Packet) => core.Packet | undefined = (each) => each) {
  const [sender, receiver] = [core.createAssociation(OPTIONS, 1), core.createAssociation(OPTIONS, 1)];
  const [forth, back]: [core.Packet[], core.Packet[]] = [[], []];
  const seen = { sent: 0, delivered: 0, downs: 0 };
  const effects = (queue: core.Packet[]): core.AssociationEffects => ({
    send(packet) {
      if (packet.segment) seen.sent++;
      const changed = change(packet);
      if (changed) queue.push(changed);
    },
    deliver: () => void seen.delivered++,
    up() {},
    down: () => void seen.downs++,
  });
  const [senderOut, receiverOut] = [effects(forth), effects(back)];
  let busyTicks = 0;
  const tick = () => {
    core.tick(sender, senderOut);
    core.tick(receiver, receiverOut);
    for (busyTicks++; forth[0] && (!forth[0].segment || busyTicks >= ticksPerSegment);) {
      if (forth[0].segment) busyTicks = 0;
      core.receive(receiver, forth.shift() as core.Packet, receiverOut);
    }
    for (const packet of back.splice(0)) core.receive(sender, packet, senderOut);
  };
  while (sender.status !== 'up' || receiver.status !== 'up') tick();
  return (segments: number, ticks: number) => {
    core.write(sender, true, new Uint8Array(segments * OPTIONS.segmentBytes), 0, senderOut);
    for (let count = 0; count < ticks; count++) tick();
    return seen;
  };
}

it('sends each segment once over a link that is slower than the retransmission timeout', () => {
  expect(connect(8)(30, 250)).toEqual({ sent: 30, delivered: 30, downs: 0 });
});

it('sends lost segments again after one probe', () => {
  let toLose = 5;
  const run = connect(0, (packet) => (packet.segment && toLose-- > 0 ? undefined : packet));
  expect(run(5, 6)).toEqual({ sent: 10, delivered: 5, downs: 0 });
});

it('delivers no segment before a lost one', () => {
  let count = 0;
  const run = connect(0, (packet) => (packet.segment && ++count === 2 ? undefined : packet));
  expect(run(5, 2).delivered).toBe(1);
  expect(run(0, 6).delivered).toBe(5);
});

it('recovers with a peer that does not echo probes', () => {
  let toLose = 2;
  const run = connect(0, ({ echo: _, ...packet }) => (packet.segment && toLose-- > 0 ? undefined : packet));
  expect(run(2, 70)).toMatchObject({ delivered: 2, downs: 0 });
});
