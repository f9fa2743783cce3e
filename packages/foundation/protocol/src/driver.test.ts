import { describe, expect, it, vi } from 'vitest';
import { beside } from './beside.ts';
import { type NodeId, nodeId, type Ticks, ticks } from './brand.ts';
import type { Core } from './core.ts';
import { crashStop } from './crash-stop.ts';
import { CoreDriver, type DriverHost, IGNORE_REASONS_MAX } from './driver.ts';
import { type DurabilityGate, WAITING_SENDS_MAX } from './durability-gate.ts';
import type { Effects } from './effects.ts';
import { isTroupeError } from './error.ts';
import { keyed } from './keyed.ts';
import { linked } from './linked.ts';
import { clonePlain, fingerprint } from './plain-data.ts';
import type { AnyShape, Shape } from './shape.ts';
import { stack } from './stack.ts';
import { unkeyed } from './unkeyed.ts';

type Script = (out: Effects<Scripted>) => void;
type Scripted = Shape<{
  State: { events: unknown[] };
  Durable: string[];
  Message: string;
  Timer: string;
  Token: string;
  Record: string;
  Request: Script;
  Reply: string;
  Indication: string;
  Command: string;
  Result: string;
}>;

/** Runs the script in each request, and records all other events. */
const scripted: Core<Scripted> = {
  name: 'scripted',
  init: () => ({ events: [] }),
  fold: (durable = [], record) => [...durable, record],
  step: (state, event, out) => {
    if (event.kind === 'request') event.request(out);
    else state.events.push(event);
  },
};

const B = nodeId('b');
const at = (now: number) => now as Ticks;

function recordingHost(done: string[]): DriverHost<Scripted> {
  return {
    choose: () => 0,
    send: (to, message) => done.push(`send ${to} ${message}`),
    setTimer: (ticket, delay) => done.push(`set ${ticket} ${delay}`),
    cancelTimer: (ticket) => done.push(`cancel ${ticket}`),
    persist: (sequence, record) => done.push(`persist ${sequence} ${record}`),
    apply: (command) => done.push(`apply ${command}`),
    reply: (id, reply) => done.push(`reply ${id} ${reply}`),
    indicate: (indication) => done.push(`indicate ${indication}`),
    request: () => {},
  };
}

function start() {
  const done: string[] = [];
  const driver = new CoreDriver(scripted, {}, recordingHost(done));
  const tell = (script: Script) => driver.request(at(1), 7, script);
  return { driver, done, tell };
}

const codeOf = (action: () => void) => {
  try {
    action();
  } catch (error) {
    return isTroupeError(error) ? error.code : String(error);
  }
  return 'nothing thrown';
};

describe('the driver', () => {
  it('executes effects in the order in which they were emitted', () => {
    const { done, tell } = start();
    tell((out) => {
      out.send(B, 'one');
      out.persist('p', 'record');
      out.indicate('up');
      out.apply('command');
      out.reply(7, 'answer');
      out.send(B, 'two');
    });
    expect(done).toEqual([
      'send b one',
      'persist 0 record',
      'indicate up',
      'apply command',
      'reply 7 answer',
      'send b two',
    ]);
  });

  it('holds back only the sends that depend on a persist until it is durable', () => {
    const { driver, done, tell } = start();
    tell((out) => {
      out.persist('first', 'r0');
      out.persist('second', 'r1');
      out.send(B, 'waits for second', 'second');
      out.send(B, 'waits for first', 'first');
      out.send(B, 'does not wait');
    });
    expect(done.filter((line) => line.startsWith('send'))).toEqual(['send b does not wait']);
    driver.persisted(at(2), 0);
    expect(done.at(-1)).toBe('send b waits for first');
    driver.persisted(at(3), 1);
    expect(done.at(-1)).toBe('send b waits for second');
  });

  it('sends immediately if the persist is already durable', () => {
    const { driver, done, tell } = start();
    tell((out) => out.persist('p', 'r'));
    driver.persisted(at(2), 0);
    tell((out) => out.send(B, 'later', 'p'));
    expect(done.at(-1)).toBe('send b later');
  });

  it('waits for the latest persist when a token is reused', () => {
    const { driver, done, tell } = start();
    tell((out) => {
      out.persist('p', 'old');
      out.persist('p', 'new');
      out.send(B, 'promise', 'p');
    });
    driver.persisted(at(2), 0);
    expect(done).not.toContain('send b promise');
    driver.persisted(at(2), 1);
    expect(done).toContain('send b promise');
  });

  it('delivers a persisted event for each record that an acknowledgement covers, in order', () => {
    const { driver, tell } = start();
    tell((out) => {
      for (const token of ['x', 'y', 'z']) out.persist(token, token);
    });
    driver.persisted(at(2), 2);
    expect(driver.state.events).toEqual(['x', 'y', 'z'].map((token) => ({ kind: 'persisted', now: 2, token })));
  });

  it('drops and counts sends that waited for a failed persist', () => {
    const { driver, done, tell } = start();
    tell((out) => {
      out.persist('p', 'r');
      out.send(B, 'promise', 'p');
    });
    driver.persistFailed(at(2), 0, 'disk full');
    expect(done).not.toContain('send b promise');
    expect(driver.state.events).toEqual([{ kind: 'persist-failed', now: 2, token: 'p', reason: 'disk full' }]);
    expect(driver.ignored.get('a send whose persist failed')).toBe(1);
  });

  it('drops sends that depend on a failed persist until the persist is retried', () => {
    const { driver, done, tell } = start();
    tell((out) => out.persist('p', 'r'));
    driver.persistFailed(at(2), 0, 'disk full');
    tell((out) => out.send(B, 'too early', 'p'));
    tell((out) => {
      out.persist('p', 'r');
      out.send(B, 'in time', 'p');
    });
    driver.persisted(at(3), 1);
    expect(done.filter((line) => line.startsWith('send'))).toEqual(['send b in time']);
    expect(driver.ignored.get('a send whose persist failed')).toBe(1);
  });

  it('releases a send when its persist is durable, even if an earlier persist with another token failed', () => {
    const { driver, done, tell } = start();
    tell((out) => {
      out.persist('p', 'r');
      out.persist('q', 'r');
      out.send(B, 'promise', 'q');
    });
    driver.persistFailed(at(2), 0, 'disk full');
    driver.persisted(at(3), 1);
    expect(done).toContain('send b promise');
  });

  it('tolerates failed persists in many instances of a keyed core at once', () => {
    const driver = new CoreDriver(keyed(scripted), {}, recordingHost([]) as never);
    const instances = 10_000;
    const request: Script = (out) => out.persist('vote', 'yes');
    for (let i = 0; i < instances; i++) driver.request(at(1), null, { kind: 'request', key: `${i}`, request });
    for (let i = 0; i < instances; i++) driver.persistFailed(at(2), i, 'full');
    expect(driver.situation.gate.failed.size).toBe(instances);
  });

  it('forgets failed persists of a removed or retired instance, whether they fail before or after the removal', () => {
    const many = keyed(scripted, { numbered: true }) as Core<AnyShape>;
    const link = { name: 'link', init: () => ({}), step: () => {} };
    for (const core of [many, linked(many, link as never) as Core<AnyShape>]) {
      const driver = new CoreDriver(core, {}, recordingHost([]) as never);
      const request: Script = (out) => out.persist('vote', 'yes');
      for (const key of ['0', '1', '2', '3']) driver.request(at(1), null, { kind: 'request', key, request });
      for (const sequence of [0, 1]) driver.persistFailed(at(2), sequence, 'full');
      driver.request(at(3), null, { kind: 'remove', key: '1' });
      driver.request(at(3), null, { kind: 'remove', key: '3' });
      driver.request(at(3), null, { kind: 'retire', below: 2 });
      for (const sequence of [2, 3, 4, 5, 6]) driver.persistFailed(at(4), sequence, 'full');
      const { gate = driver.situation.gate } = driver.state as { gate?: DurabilityGate<unknown> };
      for (const { failed } of [driver.situation.gate, gate])
        expect([...failed]).toEqual([expect.stringMatching('1:2@')]);
    }
  });

  it('rejects unknown and out-of-order acknowledgements', () => {
    const { driver, tell } = start();
    expect(codeOf(() => driver.persisted(at(1), 0))).toBe('TROUPE_CORE_DRIVER');
    tell((out) => {
      out.persist('p', 'r');
      out.persist('q', 'r');
    });
    expect(codeOf(() => driver.persistFailed(at(1), 1, 'late'))).toBe('TROUPE_CORE_DRIVER');
    expect(codeOf(() => driver.persisted(at(1), 2))).toBe('TROUPE_CORE_DRIVER');
  });

  it('fires a timer once, by its name', () => {
    const { driver, tell } = start();
    tell((out) => out.setTimer('t', ticks(5)));
    expect(driver.timeout(at(6), 0)).toBe(true);
    expect(driver.timeout(at(7), 0)).toBe(false);
    expect(driver.state.events).toEqual([{ kind: 'timeout', now: 6, timer: 't' }]);
  });

  it('never fires a timer that was replaced or cancelled, even where the host could not cancel it', () => {
    const { driver, done, tell } = start();
    tell((out) => {
      out.setTimer('t', ticks(5));
      out.setTimer('t', ticks(9));
      out.setTimer('u', ticks(5));
      out.cancelTimer('u');
    });
    expect(done).toEqual(['set 0 5', 'cancel 0', 'set 1 9', 'set 2 5', 'cancel 2']);
    expect([0, 2].map((ticket) => driver.timeout(at(6), ticket))).toEqual([false, false]);
    expect(driver.timeout(at(10), 1)).toBe(true);
  });

  it('uses resetTimer if the host provides it', () => {
    const done: string[] = [];
    const driver = new CoreDriver(
      scripted,
      {},
      {
        ...recordingHost(done),
        resetTimer: (old, ticket, delay) => done.push(`reset ${old} to ${ticket} ${delay}`),
      },
    );
    driver.request(at(1), 7, (out) => {
      for (const delay of [5, 9, 7]) out.setTimer('t', ticks(delay));
      out.cancelTimer('t');
      out.setTimer('t', ticks(3));
    });
    expect(done).toEqual(['set 0 5', 'reset 0 to 1 9', 'reset 1 to 2 7', 'cancel 2', 'set 3 3']);
    expect([0, 1, 2].map((ticket) => driver.timeout(at(6), ticket))).toEqual([false, false, false]);
    expect(driver.timeout(at(6), 3)).toBe(true);
  });

  it('discards the effects of a step that throws, and rejects every later event', () => {
    const { driver, done, tell } = start();
    const defect = new Error('defect');
    expect(() =>
      tell((out) => {
        out.send(B, 'half a step');
        throw defect;
      }),
    ).toThrow(defect);
    expect(done).toEqual([]);
    expect(codeOf(() => driver.message(at(2), B, 'more'))).toBe('TROUPE_CORE_FAILED');
  });

  it('rejects an event delivered during a step', () => {
    const { driver, tell } = start();
    expect(codeOf(() => tell(() => driver.message(at(1), B, 'inner')))).toBe('TROUPE_CORE_DRIVER');
  });

  it('keeps time monotonic', () => {
    const { driver } = start();
    driver.message(at(9), B, 'x');
    driver.message(at(4), B, 'y');
    expect(driver.state.events).toMatchObject([{ now: 9 }, { now: 9 }]);
  });

  it('counts ignored input by reason, up to a limit of distinct reasons', () => {
    const { driver, tell } = start();
    tell((out) => {
      for (let i = 0; i < IGNORE_REASONS_MAX + 5; i++) out.ignore(`reason ${i}`);
      out.ignore('reason 0');
    });
    expect(driver.ignored.get('reason 0')).toBe(2);
    expect(driver.ignored.get('other')).toBe(5);
    expect(driver.ignored.size).toBe(IGNORE_REASONS_MAX + 1);
  });

  it('throws when too many sends wait for a persist, with or without a link', () => {
    const { tell } = start();
    const flood: Script = (out) => {
      out.persist('p', 'r');
      for (let i = 0; i <= WAITING_SENDS_MAX; i++) out.send(B, 'm', 'p');
    };
    expect(codeOf(() => tell(flood))).toBe('TROUPE_CORE_OVERLOADED');
    const over = linked(scripted, { name: 'link', init: () => ({}), step: () => {} } as never) as Core<AnyShape>;
    const driver = new CoreDriver(over, {}, { persist: () => {} } as unknown as DriverHost<AnyShape>);
    expect(codeOf(() => driver.request(ticks(1), null, flood))).toBe('TROUPE_CORE_OVERLOADED');
  });

  it('rejects a persist from a core without fold, even inside an operator', () => {
    const { fold: _fold, ...foldless } = { ...scripted, name: 'foldless' };
    const { fold } = scripted;
    const script: Script = (out) => out.persist('p', 'r');
    const idle: Core<Shape<{ State: object; Record: string; Durable: string[] }>> = {
      name: 'idle',
      init: () => ({}),
      step: () => {},
      ...(fold && { fold }),
    };
    const composed: [Core<never>, unknown][] = [
      [foldless as Core<never>, script],
      [stack(foldless, idle) as Core<never>, script],
      [linked(foldless, idle as never) as Core<never>, script],
      [beside(foldless, idle) as Core<never>, { side: 'left', request: script }],
    ];
    for (const [core, request] of composed) {
      const driver = new CoreDriver(core as Core<AnyShape>, {}, {
        persist: () => {},
      } as unknown as DriverHost<AnyShape>);
      expect(() => driver.request(at(1), null, request)).toThrow(/a core that persists to have fold.*foldless/);
    }
  });

  it('rejects an async step', () => {
    const late: Core<Scripted> = { ...scripted, step: async (_state, _event, out) => out.indicate('late') };
    const done: string[] = [];
    const driver = new CoreDriver(late, {}, recordingHost(done));
    expect(codeOf(() => driver.start(at(0), false))).toBe('TROUPE_INVARIANT');
    expect(done).toEqual([]);
  });

  it('reports an async step without causing an unhandled rejection', async () => {
    const unhandled = vi.fn();
    process.on('unhandledRejection', unhandled);
    try {
      const step = async (_state: unknown, _event: unknown, out: Effects<Scripted>) => {
        await null;
        out.indicate('late');
      };
      const driver = new CoreDriver({ ...scripted, step }, {}, recordingHost([]));
      expect(codeOf(() => driver.start(at(0), false))).toBe('TROUPE_INVARIANT');
      await new Promise((resolve) => setImmediate(resolve));
      expect(unhandled).not.toHaveBeenCalled();
    } finally {
      process.off('unhandledRejection', unhandled);
    }
  });

  it('rejects effects emitted after the step has returned, even inside an operator', () => {
    const { tell, done } = start();
    let late: Effects<Scripted> | undefined;
    tell((out) => {
      late = out;
    });
    expect(codeOf(() => late?.indicate('late'))).toBe('TROUPE_INVARIANT');
    expect(codeOf(() => late?.choose('late', 2))).toBe('TROUPE_INVARIANT');
    tell(() => {});
    expect(done).toEqual([]);

    const many = new CoreDriver(beside(scripted, scripted), {}, recordingHost([]) as never);
    many.request(at(1), null, {
      side: 'left',
      request: (out) => {
        late = out;
      },
    });
    expect(codeOf(() => late?.indicate('late'))).toBe('TROUPE_INVARIANT');
  });

  it('rejects an async step inside an operator, and names the inner core', () => {
    const idle: Core<AnyShape> = { name: 'idle', init: () => ({}), step: () => {} };
    const late: Core<AnyShape> = { ...idle, name: 'late', step: async () => {} };
    const composed: Record<string, Core<never>> = {
      left: beside(late, idle) as Core<never>,
      right: beside(idle, late) as Core<never>,
      upper: stack(late, idle) as Core<never>,
      lower: stack(idle, late) as Core<never>,
      core: linked(late, idle as never) as Core<never>,
      link: linked(idle, late as never) as Core<never>,
      'crash-stop': crashStop(late) as Core<never>,
      unkeyed: unkeyed(late as never) as Core<never>,
    };
    for (const [place, core] of Object.entries(composed)) {
      const driver = new CoreDriver(core as Core<AnyShape>, {}, recordingHost([]) as never);
      expect(() => driver.start(at(0), false), place).toThrow(/a step that is synchronous.*"late"/);
    }
    const instances = new CoreDriver(keyed(late) as Core<never>, {} as never, recordingHost([]) as never);
    expect(() => instances.request(at(0), null, { kind: 'request', key: 'k', request: 1 } as never)).toThrow(
      /a step that is synchronous.*"late"/,
    );
  });

  it('rejects an out-of-range choice and a fractional delay', () => {
    const host = { choose: (_label: string, n: number) => n } as unknown as DriverHost<Scripted>;
    const fresh = () => new CoreDriver(scripted, {}, host);
    expect(codeOf(() => fresh().request(at(1), null, (out) => void out.choose('c', 3)))).toBe('TROUPE_INVARIANT');
    expect(codeOf(() => fresh().request(at(1), null, (out) => out.setTimer('t', 1.5 as Ticks)))).toBe(
      'TROUPE_INVARIANT',
    );
    expect(nodeId('b') satisfies NodeId).toBe('b');
  });
});

describe('the saved state of a driver', () => {
  it('is plain data from which another driver resumes with identical behaviour', () => {
    const { driver, tell } = start();
    tell((out) => {
      out.setTimer('t', ticks(5));
      out.persist('p', 'record');
      out.send(B, 'after', 'p');
    });
    const fork = (done: string[]) => CoreDriver.resume(scripted, recordingHost(done), clonePlain(driver.situation));
    const proceed = (on: CoreDriver<Scripted>) => {
      on.persisted(at(2), 0);
      on.timeout(at(6), 0);
      on.request(at(7), 8, (out) => out.persist('q', 'next'));
      return fingerprint(on.situation);
    };
    const [one, other]: string[][] = [[], []];
    const [mine, theirs] = [proceed(fork(one as string[])), proceed(fork(other as string[]))];
    expect(one).toEqual(['send b after', 'persist 1 next']);
    expect({ other, theirs }).toEqual({ other: one, theirs: mine });
    // The original driver is unaffected.
    expect(driver.state.events).toEqual([]);
    expect(proceed(driver)).toBe(mine);
  });
});
