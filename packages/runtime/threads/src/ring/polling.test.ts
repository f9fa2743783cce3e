import { describe, expect, it } from 'vitest';
import { AWAKE, createDoorbellMemory, Doorbell } from './doorbell.ts';
import { Polling } from './polling.ts';

/** The rest of the polling policy is tested in pump.test.ts. */
describe('a spin', () => {
  function spinning(): Polling {
    const polling = new Polling(new Doorbell(createDoorbellMemory(1), 0, () => {}), { cores: 2 });
    polling.found();
    expect(polling.polls(1_000)).toBe(true);
    return polling;
  }

  it('counts as successful if work arrives before its deadline', () => {
    const polling = spinning();
    expect(polling.shouldContinue(1_000.01)).toBe(true);
    polling.found();
    expect(polling).toMatchObject({ spinsPaid: 1, spinsLost: 0 });
  });

  it('counts as unsuccessful if only the final check before sleeping finds work', () => {
    const polling = spinning();
    expect(polling.shouldContinue(1_001)).toBe(false);
    expect(polling.isDue).toBe(false);
    polling.found();
    expect(polling).toMatchObject({ spinsPaid: 0, spinsLost: 1 });
  });
});

describe('on a busy machine', () => {
  /** Returns a function that handles 10,000 messages, and returns the share of gaps in which the node polled. */
  function exchange(): (succeeds: (spin: number) => boolean, gap?: (message: number) => number) => number {
    const polling = new Polling(new Doorbell(createDoorbellMemory(1), 0, () => {}), { cores: 2 });
    let now = 0;
    return (succeeds, gap = () => 0.01) => {
      let spins = 0;
      for (let message = 0; message < 10_000; message++) {
        polling.found();
        if (polling.polls(now) && succeeds(++spins)) continue;
        while (polling.shouldContinue(now)) now += 0.01;
        polling.awakened((now += gap(message)));
      }
      return spins / 10_000;
    };
  }

  it('a node rarely polls, although a few spins succeed', () => {
    expect(exchange()((spin) => spin % 50 === 0)).toBeLessThan(0.1);
  });

  it('a node rarely polls, although it often waits for the CPU', () => {
    const gap = (message: number): number => (message % 200 === 0 ? 6 : 0.01);
    expect(exchange()(() => false, gap)).toBeLessThan(0.1);
  });

  it('a node polls again once that succeeds', () => {
    const run = exchange();
    run(() => false);
    expect(run(() => true)).toBeGreaterThan(0.99);
  });
});

describe('a leader that awaits its quorum', () => {
  function group(cores: number) {
    const memory = createDoorbellMemory(2);
    const [leader, follower] = [0, 1].map((slot) => {
      const doorbell = new Doorbell(memory, slot, () => {});
      doorbell.set(AWAKE);
      return new Polling(doorbell, { cores });
    }) as [Polling, Polling];
    return { leader, follower };
  }

  function pollsAfterTraffic(polling: Polling, now: number): boolean {
    polling.found();
    return polling.polls(now) && polling.shouldContinue(now);
  }

  it.each([
    { cores: 2, followerPolls: false },
    { cores: 4, followerPolls: true },
  ])('polls, and on $cores CPU cores its follower polls: $followerPolls', ({ cores, followerPolls }) => {
    const { leader, follower } = group(cores);
    leader.awaitQuorum(1);
    expect([pollsAfterTraffic(leader, 1), pollsAfterTraffic(follower, 1)]).toEqual([true, followerPolls]);
  });

  it('does not poll on one CPU core', () => {
    const { leader } = group(1);
    leader.awaitQuorum(1);
    expect(pollsAfterTraffic(leader, 1)).toBe(false);
  });

  it('sleeps when the requests end, and lets the others poll again', () => {
    const { leader, follower } = group(2);
    leader.awaitQuorum(1);
    pollsAfterTraffic(leader, 1);
    expect(leader.shouldContinue(5)).toBe(false);
    expect(pollsAfterTraffic(follower, 5)).toBe(true);
  });

  it('rarely keeps a CPU core while requests are far apart, and does so again once they are not', () => {
    const { leader, follower } = group(2);
    let now = 1;
    function shareOfLeads(gap: number): number {
      let leads = 0;
      for (let request = 0; request < 20_000; request++) {
        leader.awaitQuorum(now);
        if (!pollsAfterTraffic(follower, now)) leads++;
        pollsAfterTraffic(leader, now);
        leader.shouldContinue((now += gap));
      }
      return leads / 20_000;
    }
    expect(shareOfLeads(5)).toBeLessThan(0.01);
    expect(shareOfLeads(0.01)).toBeGreaterThan(0.9);
  });
});
