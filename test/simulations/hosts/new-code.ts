/** Deploys release 2 beside release 1, gives the cluster work that only release 2 can do, and rolls back. */
import { expectWithin, NOT_STARTED, outcomeOf, PROMPT } from './checks.ts';
import { type AnyType, RELEASES } from './definitions.ts';
import { type Fleet, type Member, refOf, type Target } from './fleet.ts';
import { change, join, oneOf, problemsOf, ROUND, stop } from './operator.ts';

/** The delay before saved work is tried again, while it has waited for a few seconds. */
const RETRY = 5_000;

const serverOf = (fleet: Fleet, target: Target): Member => fleet.members.get(fleet.serverOf(target) ?? '') as Member;

function joinNewer(fleet: Fleet, like: Member, type: AnyType): Promise<Member> {
  const types = fleet.run.deal('newer types', [like.types, [...new Set([type, 'Versioned'] as const)]]);
  return join(fleet, { release: 2, version: like.version, types });
}

/** Calls that need release 2 wait for their entity to move, and later calls stay behind them. */
async function callNewer(
  fleet: Fleet,
  target: Target,
  earlier: readonly number[],
  isHandlerNew: boolean,
): Promise<void> {
  const { run } = fleet;
  const server = serverOf(fleet, target);
  if (server.release === 1) server.needs.add(target.type);
  const ids = [run.nextId(), run.nextId(), run.nextId()] as const;
  await change(fleet, {}, () =>
    fleet.call(run.pick('caller', fleet.all), async ({ system }) => {
      const { ask } = refOf(system, target);
      await Promise.all([ask.note(ids[0]), ask[isHandlerNew ? 'noteNew' : 'note'](ids[1]), ask.note(ids[2])]);
      run.expect('the calls that have waited for new code', await ask.read(), [...earlier, ...ids]);
    }),
  );
}

/** Returns a new entity that runs on this release, if any does. */
function targetOn(fleet: Fleet, type: AnyType, release: number): Target {
  const targets = Array.from({ length: 30 }, () => ({ type, key: fleet.newKey(type) }));
  return targets.find((each) => serverOf(fleet, each).release === release) ?? (targets[0] as Target);
}

async function newHandler(fleet: Fleet, host: Member): Promise<Member> {
  const { run } = fleet;
  const type = host.types[0] as AnyType;
  await fleet.call(run.pick('caller', fleet.all), async ({ system }) => {
    const [{ ask }, limits] = [refOf(system, targetOn(fleet, type, 1)), { timeout: PROMPT }];
    const unlisted = refOf(system, { type: 'Volatile', key: '' }).ask.read(undefined, limits);
    const sent = [ask.noteNew(0, limits), ask.note(0, limits), ask.noteNew(0, limits), unlisted];
    const expected = ['TROUPE_UNKNOWN_HANDLER', 'ok', 'TROUPE_UNKNOWN_HANDLER', NOT_STARTED];
    run.expect('the calls that no host can run', await Promise.all(sent.map(outcomeOf)), expected);
  });
  const newer = await joinNewer(fleet, host, type);
  await callNewer(fleet, targetOn(fleet, type, 1), [], true);
  return newer;
}

async function savedWork(fleet: Fleet, host: Member): Promise<Member> {
  const { run, reports } = fleet;
  const [target, id] = [targetOn(fleet, host.types[0] as AnyType, 1), run.nextId()];
  const server = serverOf(fleet, target);
  await fleet.call(server, async ({ system }) => {
    await refOf(system, target).send.noteNew(id);
    await run.world.sleep(PROMPT);
    run.expect('the problems while saved work waits', await problemsOf(system), ['definitions']);
    run.expect('its warnings', fleet.countLogs(/saved work waits/), 1);
  });
  server.needs.add(target.type);
  const newer = await joinNewer(fleet, host, target.type);
  await expectWithin(run, RETRY, 'saved work continues on a newer host', () => reports.starts.has(id));
  run.expect('the problems afterwards', await fleet.call(server, ({ system }) => problemsOf(system)), []);
  // It reports the work as waiting for some time, if the newer host stops.
  await stop(fleet, server);
  if (fleet.hosts.length === 1) await join(fleet);
  return newer;
}

async function newState(fleet: Fleet, host: Member): Promise<Member> {
  const { run } = fleet;
  const first = await joinNewer(fleet, host, 'Versioned');
  const targets = Array.from({ length: 6 }, () => targetOn(fleet, 'Versioned', 2));
  if (targets.some((each) => serverOf(fleet, each) !== first)) return first;
  await fleet.call(host, ({ system }) => Promise.all(targets.map((each) => refOf(system, each).ask.note(0))));
  const sweep = await fleet.call(first, ({ service }) => outcomeOf(service.entities.migrate(RELEASES[2].Versioned)));
  run.expect('a migration beside an earlier version', sweep, 'TROUPE_SERVICE_UNSUPPORTED');
  await stop(fleet, first);
  const outcome = await fleet.call(host, ({ system }) =>
    outcomeOf(refOf(system, targets[0] as Target).ask.read(undefined, { timeout: ROUND })),
  );
  run.expect('a call to a newer state after a rollback', outcome, 'TROUPE_ENTITY_UNREADABLE');
  const second = await joinNewer(fleet, host, 'Versioned');
  await callNewer(
    fleet,
    targets.find((each) => serverOf(fleet, each) !== second) ?? (targets[0] as Target),
    [0],
    false,
  );
  return second;
}

const deploying = (deploy: typeof newHandler) => async (fleet: Fleet) => {
  while (fleet.members.size > 3) await stop(fleet, await oneOf(fleet, 2));
  await stop(fleet, await deploy(fleet, await oneOf(fleet, 1)));
};

export const NEW_CODE_EVENTS = {
  'a call needs a new handler': deploying(newHandler),
  'saved work needs a new handler': deploying(savedWork),
  'a call needs a new version of the state': deploying(newState),
};
