import { type Core, type Effect, EffectRecorder, isTroupeError, nodeId, type Ticks } from '@troupe/protocol';
import { checkCore, Random, TestNetwork } from '@troupe/protocol/testing';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import { type PerfectLink, perfectLink, RETRANSMIT_BATCH, UNACKNOWLEDGED_MAX, WINDOW_MAX } from './perfect-link.ts';
import { SEEDS } from './testing/scenario.fixture.ts';

type Link = PerfectLink<string>;
const link = perfectLink<string>();

/** Sends random messages while a node may crash and restart. Returns the violations of PL1 to PL3. */
function violations(core: Core<Link>, seed: number, { restarts }: { restarts: boolean }) {
  const random = new Random(seed);
  const network = new TestNetwork(core, {
    seed,
    nodes: 3,
    options: (self, nodes) => ({ self, nodes }),
    faults: {
      lossPerMille: random.below(500),
      duplicatePerMille: random.below(300),
      delayMax: 1 + random.below(15),
      persistDelayMax: 1 + random.below(8),
    },
    record: seed < repetitions(20),
  });
  const victim = nodeId(`n${1 + random.below(3)}`);
  const crashAt = random.below(60);
  if (random.below(2) === 0) network.after(crashAt, () => network.crash(victim));
  if (restarts) network.after(crashAt + 10, () => network.restart(victim));
  /** Tracks only each node's latest incarnation, because messages sent before a crash may be lost. */
  let sent: { from: string; to: string; message: string }[] = [];
  for (let i = 0; i < 12; i++) {
    const [from, to] = [random.below(3), random.below(3)].map((n) => nodeId(`n${n + 1}`)) as [
      typeof victim,
      typeof victim,
    ];
    network.after(random.below(100), () => {
      const message = `m${i}`;
      if (network.request(from, { kind: 'send', to, message }) !== undefined) sent.push({ from, to, message });
    });
  }
  network.after(crashAt, () => {
    if (!network.isUp(victim)) sent = sent.filter(({ from, to }) => from !== victim && to !== victim);
  });
  network.run(110);
  network.faults = { ...network.faults, lossPerMille: 0, delayMax: 1 };
  network.run(60);
  const delivered = network.log.flatMap((entry) =>
    entry.kind === 'indication' ? [`${entry.indication.from} ${entry.node} ${entry.indication.message}`] : [],
  );
  const asked = network.log.flatMap((entry) =>
    entry.kind === 'request' ? [`${entry.node} ${entry.request.to} ${entry.request.message}`] : [],
  );
  const due = sent.filter(({ from, to }) => network.isUp(from as typeof victim) && network.isUp(to as typeof victim));
  const again = delivered.filter((one, index) => delivered.indexOf(one) !== index);
  return {
    reliable: due.map(({ from, to, message }) => `${from} ${to} ${message}`).filter((one) => !delivered.includes(one)),
    // A restarted receiver has forgotten what it delivered.
    noDuplication: again.filter((one) => !restarts || one.split(' ')[1] !== victim),
    noCreation: delivered.filter((one) => !asked.includes(one)),
    delivered: delivered.length,
    runs: network.runs,
  };
}

const none = { reliable: [], noDuplication: [], noCreation: [] };

function firstViolation(core: Core<Link>, property: keyof typeof none, restarts = false) {
  for (let seed = 0; seed < SEEDS; seed++)
    if (violations(core, seed, { restarts })[property].length > 0) return property;
  return undefined;
}

describe(`the perfect link over a network that loses, duplicates and reorders, ${repetitions(SEEDS)} seeds`, () => {
  it.each([{ restarts: false }, { restarts: true }])(
    'delivers every message exactly once and invents none: %o',
    (options) => {
      let delivered = 0;
      for (let seed = 0; seed < repetitions(SEEDS); seed++) {
        const run = violations(link, seed, options);
        expect({ seed, ...run }).toMatchObject({ seed, ...none });
        delivered += run.delivered;
        checkCore(link, run.runs);
      }
      expect(delivered).toBeGreaterThan(8 * repetitions(SEEDS));
    },
  );

  it('fails the check if it does not retransmit', () => {
    const broken: Core<Link> = {
      ...link,
      step: (state, event, out) => event.kind !== 'timeout' && link.step(state, event, out),
    };
    expect(firstViolation(broken, 'reliable')).toBe('reliable');
  });

  it('fails the check if it forgets what it has delivered', () => {
    const broken: Core<Link> = {
      ...link,
      step: (state, event, out) => {
        for (const peer of state.peers.values()) peer.delivered = { floor: 0, ahead: new Set() };
        link.step(state, event, out);
      },
    };
    expect(firstViolation(broken, 'noDuplication')).toBe('noDuplication');
  });

  it('fails the check if its incarnation is not durable', () => {
    const broken: Core<Link> = { ...link, init: (options) => link.init(options, undefined) };
    expect(firstViolation(broken, 'reliable', true)).toBe('reliable');
  });
});

describe('the perfect link', () => {
  const [self, peer] = [nodeId('a'), nodeId('b')];
  const now = 1 as Ticks;
  const timeout = { kind: 'timeout', now, timer: 'retransmit' } as const;
  const echo = (sequence: number) => ({ kind: 'echo', incarnation: 0, sequence });
  function start() {
    const state = link.init({ self, nodes: [peer, self] }, undefined);
    const out = new EffectRecorder<Link>();
    const step = (event: Parameters<typeof link.step>[1]): Effect<Link>[] => {
      link.step(state, event, out);
      return out.take();
    };
    const send = (message: string, to = peer) =>
      step({ kind: 'request', now, id: null, request: { kind: 'send', to, message } });
    const receive = (message: unknown, from = peer) => step({ kind: 'message', now, from, message: message as never });
    return { step, send, receive };
  }
  function started() {
    const link = start();
    link.step({ kind: 'persisted', now, token: 'incarnation' });
    return link;
  }

  it('sends no data until its incarnation is durable, and retries a failed write', () => {
    const { step, send } = start();
    expect(step({ kind: 'start', now, restarted: false })).toEqual([
      { kind: 'persist', token: 'incarnation', record: 0 },
    ]);
    expect(send('m')).toMatchObject([{ kind: 'set-timer' }]);
    step({ kind: 'persist-failed', now, token: 'incarnation', reason: 'full' });
    const retried = step({ kind: 'timeout', now, timer: 'retransmit' });
    expect(retried.map(({ kind }) => kind)).toEqual(['persist', 'set-timer']);
    expect(step({ kind: 'persisted', now, token: 'incarnation' })).toMatchObject([{ kind: 'send', to: peer }]);
  });

  it('stops retransmitting once all is acknowledged', () => {
    const { send, receive, step } = start();
    send('m');
    receive({ kind: 'acknowledge', incarnation: 0, sequence: 0 });
    expect(step({ kind: 'timeout', now, timer: 'retransmit' })).toEqual([]);
  });

  it('retransmits the oldest first, a bounded number at a time', () => {
    const { send, step, receive } = started();
    for (let i = 0; i < RETRANSMIT_BATCH + 10; i++) send(`${i}`);
    step(timeout);
    const again = receive(echo(0)).flatMap((effect) =>
      effect.kind === 'send' && effect.message.kind === 'data' ? [effect.message.sequence] : [],
    );
    expect(again).toEqual(Array.from({ length: RETRANSMIT_BATCH }, (_, i) => i));
  });

  it('does not retransmit on a slow path, only after a probe has overtaken a message', () => {
    const { send, step, receive } = started();
    send('slow');
    send('lost');
    const probe = [{ kind: 'send', message: { kind: 'probe', sequence: 0 } }, { kind: 'set-timer' }];
    expect(step(timeout)).toMatchObject(probe);
    send('behind the probe');
    expect(step(timeout)).toMatchObject(probe);
    receive({ kind: 'acknowledge', incarnation: 0, sequence: 0 });
    expect(receive(echo(0))).toMatchObject([{ kind: 'send', message: { kind: 'data', message: 'lost' } }]);
    expect(receive(echo(0))).toEqual([]);
    expect(receive(echo(1))).toMatchObject([{ kind: 'ignore' }]);
  });

  it('queues messages beyond the window, and drops and counts those beyond UNACKNOWLEDGED_MAX', () => {
    const { send, receive, step } = started();
    const acknowledge = (sequence: number) =>
      receive({ kind: 'acknowledge', incarnation: 0, sequence }).map((effect) =>
        effect.kind === 'send' ? effect.message.sequence : effect.kind,
      );
    for (let i = 0; i < WINDOW_MAX; i++) expect(send(`${i}`)[0]?.kind).toBe('send');
    for (let i = WINDOW_MAX; i < UNACKNOWLEDGED_MAX; i++) expect(send(`${i}`)).toEqual([]);
    expect(send('one more')).toEqual([{ kind: 'ignore', reason: 'a send to a peer that is too far behind' }]);
    expect(acknowledge(WINDOW_MAX)).toEqual(['ignore']);
    expect(acknowledge(1)).toEqual([]);
    expect(acknowledge(0)).toEqual([WINDOW_MAX, WINDOW_MAX + 1]);
    for (let i = 3; i < WINDOW_MAX + 2; i++) expect(acknowledge(i)).toEqual([]);
    // Only one message is still unacknowledged, so only that one is retransmitted.
    step(timeout);
    expect(receive(echo(0))).toHaveLength(1);
  });

  it('sends nothing more to a peer that was too far behind, in the crash-stop model', () => {
    const core = perfectLink<string>({ crashStop: true });
    const state = core.init({ self, nodes: [self, peer] }, undefined);
    const out = new EffectRecorder<Link>();
    const step = (event: Parameters<typeof core.step>[1]) => {
      core.step(state, event, out);
      return out.take();
    };
    const send = (message: string) =>
      step({ kind: 'request', now, id: null, request: { kind: 'send', to: peer, message } });
    step({ kind: 'persisted', now, token: 'incarnation' });
    for (let i = 0; i < UNACKNOWLEDGED_MAX; i++) send('m');
    const ignored = [{ kind: 'ignore', reason: 'a send to a peer that is too far behind' }];
    expect(send('one more')).toEqual(ignored);
    expect(step({ kind: 'timeout', now, timer: 'retransmit' })).toEqual([]);
    const acknowledge = { kind: 'acknowledge', incarnation: 0, sequence: 0 } as const;
    expect(step({ kind: 'message', now, from: peer, message: acknowledge })).toEqual([]);
    expect(send('later')).toEqual(ignored);
  });

  it('ignores malformed, foreign and stale messages', () => {
    const { receive, send } = start();
    const data = { kind: 'data', incarnation: 1, sequence: 0, base: 0, message: 'm' };
    receive(data);
    const bad = [
      null,
      'x',
      {},
      { ...data, kind: 'other' },
      { ...data, sequence: -1 },
      { ...data, base: 1 },
      { ...data, incarnation: 0 },
      { ...data, incarnation: 0.5 },
      { kind: 'acknowledge', incarnation: 3, sequence: 0 },
    ];
    for (const message of bad) expect(receive(message)).toMatchObject([{ kind: 'ignore' }]);
    expect(receive(data, nodeId('stranger'))).toMatchObject([{ kind: 'ignore' }]);
    expect(send('m', nodeId('stranger'))).toMatchObject([{ kind: 'ignore' }]);
  });

  it('rejects invalid options', () => {
    for (const options of [
      { self, nodes: [peer] },
      { self, nodes: [self], retransmitTicks: 0 as Ticks },
      { self, nodes: [self], retransmitTicks: 2.5 as Ticks },
    ]) {
      expect(() => link.init(options, undefined)).toThrow(
        expect.toSatisfy((error) => isTroupeError(error, 'TROUPE_CORE_OPTIONS')),
      );
    }
  });
});
