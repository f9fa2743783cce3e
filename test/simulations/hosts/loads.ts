/** The work that is in progress during a change: calls, reminders, streams, long handlers and steps. */
import { followView } from '@troupe/entity';
import { codeOf } from '../model/run.ts';
import type { Change, Load } from './change.ts';
import { expectAmong, expectBetween, expectWithin, outcomeOf, PROMPT, STOPPED, UNKNOWN } from './checks.ts';
import { Job } from './definitions.ts';
import { HANDOFF_TIMEOUT, type Member, PEER_TIMEOUT, refOf, type Target } from './fleet.ts';

const MOVED = 'TROUPE_ENTITY_MOVED';
const CLIENTS = 3;
const CALL_TIMEOUT = 1_500;
/** The time for which a host that stops keeps its shards while steps run, and the time that the steps get. */
const STEP_GRACE = 1_000;
const STEP_BUDGET = 2_250;
/** The delay of a reminder whose counted attempt was interrupted. */
const CRASH_DELAY = 5_000;

/** A host releases all shards with loans before the next claim, and accepts loans only between its own releases. */
const loanDelay = ({ hasLoans }: Change): number => (hasLoans ? 3 * PROMPT : 0);

interface Call {
  readonly target: Target;
  readonly caller: Member;
  readonly sentAt: number;
  readonly endedAt: number;
  readonly outcome: string;
}

/** What clients know about the ids in one entity. */
class Ledger {
  readonly target: Target;
  readonly #change: Change;
  #known: readonly number[] = [];
  readonly #rejected = new Set<number>();

  constructor(change: Change, target: Target) {
    this.#change = change;
    this.target = target;
  }

  /** Sends several calls from one thread without waiting in between. */
  burst(caller: Member, kinds: readonly ('add' | 'slow add' | 'read')[]): Promise<Call[]> {
    const { fleet } = this.#change;
    const { run } = fleet;
    const firstId = run.nextId();
    return fleet.call(caller, ({ system }) => {
      const [{ ask }, sentAt, least] = [refOf(system, this.target), run.world.now, this.#known.length];
      const send = async (kind: (typeof kinds)[number]): Promise<Call> => {
        const [id, limits] = [run.nextId(), { timeout: CALL_TIMEOUT }];
        let outcome = 'ok';
        try {
          const ticks = kind === 'add' ? 0 : 8;
          const ids = await (kind === 'read' ? ask.read(undefined, limits) : ask.add({ id, ticks }, limits));
          if (kind !== 'read') run.expect('the last id in a reply', ids.at(-1), id);
          this.#onReply(ids, least, firstId);
        } catch (error) {
          outcome = codeOf(error);
          if ((error as { kind?: string }).kind !== 'outcome-unknown') this.#rejected.add(id);
        }
        return { target: this.target, caller, sentAt, endedAt: run.world.now, outcome };
      };
      return Promise.all(kinds.map(send));
    });
  }

  #onReply(ids: readonly number[], least: number, firstId: number): void {
    const { run } = this.#change.fleet;
    const shared = Math.max(least, Math.min(ids.length, this.#known.length));
    run.expect('the ids that clients have seen before', ids.slice(0, shared), this.#known.slice(0, shared));
    const valid = [...new Set(ids)].filter((id) => !this.#rejected.has(id));
    run.expect('the ids, of which none may be repeated or rejected', ids, valid);
    const own = ids.filter((id) => id > firstId);
    const sorted = own.toSorted((a, b) => a - b);
    run.expect('the order of the calls from one thread', own, sorted);
    if (ids.length > this.#known.length) this.#known = ids;
  }
}

/** Clients follow the shards that are about to move. They slow down while nothing happens. */
export const calls: Load = async (change) => {
  const { run } = change.fleet;
  const [made, ledgers]: [Call[], Ledger[]] = [[], []];
  const caller = (): Member => run.pick('caller', change.callers);
  const newLedger = (isBystander: boolean): Ledger => {
    const claimed = new Set(change.claims.map(({ shard }) => shard));
    const next = [...change.due, ...change.exposed].filter((shard) => !claimed.has(shard)).slice(0, 24);
    return ledgers[ledgers.push(new Ledger(change, change.newTarget(isBystander ? [] : next))) - 1] as Ledger;
  };
  async function use(isBystander: boolean): Promise<void> {
    for (let ledger = newLedger(isBystander), since = run.world.now; !change.isOver;) {
      const kinds = run.several(3, () => run.pick('call', ['add', 'slow add', 'read']));
      made.push(...(await ledger.burst(caller(), kinds)));
      if ((change.claimedAt(ledger.target) ?? 0) > since) [ledger, since] = [newLedger(isBystander), run.world.now];
      const idle = run.world.now - Math.max(change.startedAt, change.claims.at(-1)?.at ?? 0);
      await run.world.sleep(isBystander ? 300 : Math.min(300, Math.max(0, idle - 50)));
    }
  }
  const clients = Array.from({ length: CLIENTS }, (_, index) => use(index === 0));
  await run.world.sleep(run.choose('head start', 40));
  return async () => {
    await Promise.all(clients);
    made.push(...(await Promise.all(ledgers.map((ledger) => ledger.burst(caller(), ['read'])))).flat());
    for (const { target, caller, sentAt, endedAt, outcome } of made) {
      const recoveredAt = change.isPlanned ? 0 : (change.recoveredAt(target, caller) ?? 0);
      const errors = sentAt < recoveredAt + PROMPT ? (change.plan.errors ?? []) : [];
      expectAmong(run, `the outcome of a call from '${caller.name}'`, outcome, ['ok', ...errors]);
      const most = 2 * PROMPT + Math.min(change.holdsFor, 2 * HANDOFF_TIMEOUT) + loanDelay(change);
      if (outcome === 'ok')
        expectBetween(run, 'the duration of a call', endedAt - Math.max(sentAt, recoveredAt), -Infinity, most);
      else expectBetween(run, 'the duration of a failed call', endedAt - sentAt, 0, CALL_TIMEOUT + PROMPT);
    }
  };
};

/** No call activates these entities while they wait. */
export const reminders: Load = async (change) => {
  const { fleet } = change;
  const { run, reports } = fleet;
  const caller = run.pick('caller', change.callers);
  const set = run.several(5, () => {
    return { target: change.newTarget(), id: run.nextId(), at: run.world.now + 80 + run.choose('delay', 600) };
  });
  await fleet.call(caller, ({ system }) =>
    Promise.all(set.map(({ target, ...reminder }) => refOf(system, target).ask.remind(reminder))),
  );
  const check = async ({ target, id, at }: (typeof set)[number]): Promise<void> => {
    const latest =
      Math.max(at, (change.recoveredAt(target) ?? 0) + loanDelay(change)) +
      PROMPT +
      (change.isPlanned ? 0 : CRASH_DELAY);
    await expectWithin(run, latest - run.world.now, 'a reminder fires', () => reports.starts.has(id));
    for (const time of reports.starts.get(id) ?? []) expectBetween(run, 'the time of a reminder', time, at, latest);
    const read = (): Promise<number[]> => fleet.call(caller, ({ system }) => refOf(system, target).ask.read());
    while ((await read()).length === 0 && run.world.now < latest) await run.world.sleep(PROMPT);
    run.expect('the effect of a reminder', await read(), [id]);
  };
  return async () => void (await Promise.all(set.map(check)));
};

/** A stream ends if its entity moves, and a follower continues. Both end when their reader stops. */
export const streams: Load = async (change) => {
  const { fleet, plan } = change;
  const { run } = fleet;
  const open = async (reader: Member, follows: boolean) => {
    const [target, id] = [change.newTarget(run.oneIn(4, 'any shard') ? [] : undefined), run.nextId()];
    const seen: { last?: number | undefined; end?: string } = {};
    const close = await fleet.call(reader, async ({ system }) => {
      const ref = refOf(system, target);
      const values = follows ? followView(ref, 'last') : ref.stream.watch(id)[Symbol.asyncIterator]();
      await values.next();
      const read = async (): Promise<void> => {
        for (let next = await values.next(); !next.done; next = await values.next()) seen.last = next.value;
      };
      void outcomeOf(read()).then((outcome) => (seen.end = outcome));
      return () => values.return?.();
    });
    return async (): Promise<void> => {
      if (reader === plan.stopping) return run.expect('the end of a stream whose reader stops', seen.end, STOPPED);
      await fleet.call(reader, ({ system }) => refOf(system, target).ask.note(id));
      const ticks = change.isPlanned ? PROMPT : 2 * PEER_TIMEOUT;
      await expectWithin(run, ticks, 'a stream continues or ends', () => seen.last === id || seen.end !== undefined);
      const mayEnd = !follows && change.recoveredAt(target, reader) !== undefined;
      expectAmong(run, 'the end of a stream', seen.end, mayEnd ? [MOVED, undefined] : [undefined]);
      await fleet.call(reader, close);
    };
  };
  const readers = [run.pick('reader', change.callers), ...(plan.stopping ? [plan.stopping] : [])];
  const checks = await Promise.all(readers.flatMap((reader) => [open(reader, false), open(reader, true)]));
  return async () => void (await Promise.all(checks.map((check) => check())));
};

/** A move waits `handoffTimeout` for a handler, aborts it, and waits as long again. */
export const longHandlers: Load = async (change) => {
  const { fleet, plan } = change;
  const { run, reports } = fleet;
  const ticks = run.deal('long handler', [HANDOFF_TIMEOUT - 10, 2 * HANDOFF_TIMEOUT - 20, 8 * HANDOFF_TIMEOUT]);
  const isShort = ticks < HANDOFF_TIMEOUT;
  const caller = (isShort && plan.stopping) || run.pick('caller', change.callers);
  const [target, id, nextId] = [
    change.newTarget([...change.due, ...change.exposed].slice(0, 4)),
    run.nextId(),
    run.nextId(),
  ];
  // If its type stays in its process, the move is tried again after the handler has finished.
  change.holdsFor += change.hasLoans ? ticks + 6 * PROMPT : 2 * HANDOFF_TIMEOUT;
  const outcomes: string[] = [];
  await fleet.call(caller, ({ system }) => {
    const { ask } = refOf(system, target);
    const sent = [isShort ? ask.wait({ id, ticks }) : ask.add({ id, ticks }), ask.add({ id: nextId })];
    void Promise.all(sent.map(outcomeOf)).then((all) => outcomes.push(...all));
  });
  await expectWithin(run, PROMPT, 'a handler starts', () => reports.starts.has(id));
  return async () => {
    await expectWithin(run, ticks, 'a long handler ends', () => outcomes.length > 0);
    const margin = (change.claimedAt(target) ?? Infinity) - (reports.starts.get(id)?.[0] as number) - ticks;
    const mayBeAbandoned = ticks > 2 * HANDOFF_TIMEOUT && margin < PROMPT;
    expectAmong(run, 'the outcome of a long handler', outcomes[0], mayBeAbandoned ? [UNKNOWN, 'ok'] : ['ok']);
    const ids = await fleet.call(run.pick('caller', change.callers), ({ system }) => refOf(system, target).ask.read());
    if (outcomes[0] === 'ok') run.expect('the effect of a long handler', ids, isShort ? [nextId] : [id, nextId]);
    run.expect('the call behind a long handler', [outcomes[1], ids.at(-1)], ['ok', nextId]);
  };
};

/** A step finishes where it began, unless it outlasts the stop of its process. */
export const steps: Load = async (change) => {
  const { fleet, plan } = change;
  const { run, reports, assignments } = fleet;
  const leaving = change.due.filter((shard) => assignments[shard]?.owner === plan.stopping?.name);
  const ticks = leaving.length > 0 ? run.deal('step', [500, 1_800, 20_000]) : plan.removesWorker ? 1_800 : 700;
  const shards = leaving.length > 0 ? leaving : [...change.due, ...change.exposed];
  const runs = run.several(plan.removesWorker ? 8 : 3, () => ({
    id: run.nextId(),
    key: fleet.newKey('workflow:Job', shards),
  }));
  const caller = run.pick('caller', change.callers);
  await fleet.call(caller, ({ service }) =>
    Promise.all(runs.map(({ id, key }) => service.workflows?.begin(Job, { id, ticks }, { id: key }))),
  );
  await expectWithin(run, PROMPT, 'the steps start', () => runs.every(({ id }) => reports.starts.has(id)));
  change.worksFor = Math.max(change.worksFor, Math.min(ticks, STEP_BUDGET));
  fleet.expectsStepsUntil = run.world.now + change.worksFor + STEP_GRACE;
  const hasSuccessors = plan.stopping?.types.every((type) => fleet.layout.best.has(type));
  change.holdsFor += Math.min(ticks, hasSuccessors ? STEP_GRACE : STEP_BUDGET);
  return async () => {
    for (const { id, key } of runs) {
      await fleet.call(caller, ({ service }) => service.workflows?.result(Job, key, { timeout: STEP_BUDGET }));
      const [, again, ...more] = reports.starts.get(id) ?? [];
      run.expect('the further starts of a step', [again !== undefined, more], [ticks > STEP_BUDGET, []]);
      if (again !== undefined)
        expectBetween(run, 'the restart of a step', again - change.startedAt, STEP_BUDGET, STEP_BUDGET + 3 * PROMPT);
    }
  };
};
