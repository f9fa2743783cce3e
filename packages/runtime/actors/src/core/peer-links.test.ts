import { nodeId } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { LINK_HELD_MAX, LINK_WAITING_MAX, PeerLinks } from './peer-links.ts';
import { PeerTable } from './peer-table.ts';

const [self, peer, newcomer, stranger] = [nodeId('a'), nodeId('b'), nodeId('c'), nodeId('stranger')];
const settle = () => new Promise((resolve) => setImmediate(resolve));

/** Creates links over a lane that the test can mark as full. */
async function start() {
  const lane = { hasRoom: true, frames: [] as unknown[], resume: (): void => {} };
  const transport = {
    send: (...frame: unknown[]) => {
      lane.frames.push((frame[7] as { message: unknown }).message);
      return lane.hasRoom;
    },
    onRoom: (_node: number, resume: () => void) => {
      lane.resume = resume;
    },
  };
  const away = { nodeIndex: 1, id: 7, interface: { kinds: ['message'] }, cell: undefined };
  const ctx = {
    self: { id: 3 },
    cell: {
      kernel: {
        host: { transport },
        use: () => ({ find: async (name: string) => (name === 'g/stranger' ? undefined : away) }),
        nodes: { all: ['n0', 'n1'], life: () => 0 },
        timers: { after: () => {} },
      },
    },
  };
  let resumed = 0;
  const lookedFor: unknown[] = [];
  const peers = new PeerTable(ctx as never, 'g', self);
  const links = new PeerLinks(ctx as never, self, peers, {
    hasRoomAgain: () => resumed++,
    lookedFor: (member) => lookedFor.push(member),
  });
  await new Promise<void>((found) => peers.findAll([self, peer], found));
  return { links, lane, lookedFor, resumed: () => resumed };
}

describe('the links of a member', () => {
  it('report when a lane is full and when it has capacity again', async () => {
    const { links, lane, resumed } = await start();
    links.send(peer, 'm');
    expect(links.isFull).toBe(false);
    lane.hasRoom = false;
    links.send(peer, 'm');
    links.send(peer, 'm');
    expect({ full: links.isFull, frames: lane.frames.length, resumed: resumed() }).toEqual({
      full: true,
      frames: 3,
      resumed: 0,
    });
    lane.resume();
    expect({ full: links.isFull, resumed: resumed(), lost: links.lost }).toEqual({ full: false, resumed: 1, lost: 0 });
  });

  it('drop and count messages beyond the limit', async () => {
    const { links, lane } = await start();
    lane.hasRoom = false;
    for (let i = 0; i < LINK_WAITING_MAX + 5; i++) links.send(peer, 'm');
    expect({ frames: lane.frames.length, sent: links.sent, lost: links.lost }).toEqual({
      frames: LINK_WAITING_MAX,
      sent: LINK_WAITING_MAX + 5,
      lost: 5,
    });
  });

  it('report the end of a peer whose node exited during the lookup, and monitor its successor', async () => {
    const life = { ofAway: 0 };
    const looks: (() => void)[] = [];
    const watched: unknown[] = [];
    const away = { nodeIndex: 1 };
    const kernel = {
      use: () => ({ find: async () => away }),
      nodes: { all: ['n0', 'n1'], life: (node: number) => (node === 1 ? life.ofAway : 0) },
      timers: { after: (_wait: number, look: () => void) => looks.push(look) },
    };
    const ctx = { self: {}, cell: { kernel }, monitor: (ref: unknown) => watched.push(ref) };
    const ended: unknown[] = [];
    const peers = new PeerTable(ctx as never, 'g', self, (member) => ended.push(member));
    peers.findAll([self, peer], () => {});
    life.ofAway++;
    await settle();
    expect({ ended, watched }).toEqual({ ended: [peer], watched: [] });
    looks[0]?.();
    await settle();
    expect({ ended, watched }).toEqual({ ended: [peer], watched: [away] });
  });

  it('buffer messages in order, up to a limit, during the first lookup of a peer', async () => {
    const { links, lane, lookedFor } = await start();
    const first = Array.from({ length: LINK_HELD_MAX }, (_, at) => at);
    for (const message of [...first, 'too much']) links.send(newcomer, message);
    await settle();
    expect({ frames: lane.frames, lookedFor, lost: links.lost }).toEqual({
      frames: [],
      lookedFor: [newcomer],
      lost: 1,
    });
    links.send(newcomer, 'later');
    links.release(newcomer);
    expect(lane.frames).toEqual([...first, 'later']);
  });

  it('count messages to a missing peer as lost, and stop buffering for it', async () => {
    const { links, lookedFor } = await start();
    links.send(stranger, 'm');
    await settle();
    links.release(stranger);
    links.send(stranger, 'm');
    expect({ sent: links.sent, lost: links.lost, lookedFor }).toEqual({ sent: 2, lost: 2, lookedFor: [stranger] });
  });
});
