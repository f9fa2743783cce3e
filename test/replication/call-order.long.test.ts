/** Under kills, transfers of leadership and member changes, a handle's concurrent calls give the results of a plain object. */
import { createSystem, type System, type TroupeError } from 'troupe';
import { RandomChooser } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { simulateProcesses } from '../simulate.ts';
import { type Command, type Handle, ledger, MEMBERS, start } from './call-order.fixture.ts';

interface Application {
  readonly system: System;
  readonly handle: Handle;
  sleep(milliseconds: number): Promise<void>;
}

interface Call {
  readonly command: Command;
  /** Whether the caller gives up early. */
  readonly mayFail: boolean;
  readonly outcome: Promise<number | TroupeError>;
}

type Pick = <T>(options: readonly T[]) => T;

const PATIENT = { timeout: 120_000 };

/** Causes each kind of event once, in a random order. */
async function disturb({ system, handle, sleep }: Application, members: string[], pick: Pick): Promise<void> {
  const kill = async (node: string): Promise<void> => {
    await system.kill(node);
    await system.whenUp(node);
  };
  const events = new Set<() => unknown>([
    () => kill(handle.leader ?? pick(members)),
    () => kill(pick(members)),
    () => handle.transferLeadership?.(null, PATIENT),
    () => handle.replaceMember(handle.leader ?? pick(members), PATIENT),
  ]);
  while (events.size > 0) {
    const event = pick([...events]);
    events.delete(event);
    await sleep(pick([20, 100, 400]));
    await event();
  }
}

function makeCall({ handle, sleep }: Application, id: number, pick: Pick): Call {
  const command = pick([true, true, false]) ? `${id}` : { id, padding: new Uint8Array(pick([0, 2_000])) };
  const limit = pick(['timeout', 'signal', ...Array<string>(6).fill('none')]);
  const controller = new AbortController();
  if (limit === 'signal') void sleep(pick([0, 2, 30])).then(() => controller.abort());
  const timeout = limit === 'timeout' ? pick([1, 30]) : PATIENT.timeout;
  const outcome = handle.propose(command, { timeout, signal: controller.signal }).catch((error) => error);
  return { command, mayFail: limit !== 'none', outcome };
}

async function compare(application: Application, members: string[], pick: Pick): Promise<void> {
  const calls: Call[] = [];
  let isOver = false;
  const disturbance = disturb(application, members, pick).finally(() => (isOver = true));
  for (; !isOver; await application.sleep(pick([1, 2, 5, 40])))
    for (let left = pick([1, 1, 4]); left > 0; left--) calls.push(makeCall(application, calls.length, pick));
  await disturbance;
  const outcomes = await Promise.all(calls.map(({ outcome }) => outcome));
  const ids = await application.handle.read(null, PATIENT);

  const plain = ledger.create();
  const expected = calls.map(({ command, mayFail }, id) => {
    const outcome = outcomes[id];
    if (!mayFail || typeof outcome === 'number') return ledger.apply(plain, command);
    if (outcome?.kind === 'outcome-unknown' && ids.includes(id)) ledger.apply(plain, command);
    return outcome;
  });
  expect(ids).toEqual(plain.ids);
  expect(outcomes).toEqual(expected);
  expect(outcomes.some((outcome) => typeof outcome !== 'number')).toBe(true);
}

describe.each(['raft', 'paxos', 'pbft'] as const)('%s', { timeout: 120_000 }, (protocol) => {
  const seeds = Array.from({ length: repetitions(protocol === 'pbft' ? 4 : 12) }, (_, seed) => seed);

  it.each(seeds)("applies a handle's calls as a plain object does (seed %i)", async (seed) => {
    const members = MEMBERS[protocol];
    const main = async () => {
      const system = await createSystem({ nodes: members });
      return { system, handle: await start[protocol](system) };
    };
    const chooser = new RandomChooser(seed);
    const pick: Pick = (options) => options[chooser.choose('option', options.length)] as never;
    await simulateProcesses({ seed, processes: { host: main } }, async (world) => {
      await world.whenUp('host');
      const sleep = (milliseconds: number) => world.sleep(milliseconds);
      await world.call('host', (started) => compare({ ...started, sleep }, members, pick), { timeout: 600_000 });
    });
  });
});
