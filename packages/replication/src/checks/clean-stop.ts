/** Saves the state of this process's members before they stop, so that the next start has no commands to run again. */
import type { ClientHost, Lifetime } from '@troupe/service-kit';
import { askCheck, type CheckedMember, type StartedMembers } from './check-messages.ts';

/**
 * Asks a member's core for a snapshot that covers `position`. Resolves with true if it is durable, with false if it has
 * failed, and with undefined to be called again.
 */
export type SaveState = (
  ask: <Reply>(request: object) => Promise<Reply | undefined>,
  position: number,
) => Promise<boolean | undefined>;

/** @units milliseconds */
const TIMEOUT = { local: 5_000, remote: 500, catchUp: 2_000, save: 10_000 } as const;
const POLL_MILLISECONDS = 10;
/** Commands that are applied after this many saves are replayed, as after a crash. */
const ROUNDS_MAX = 4;

/**
 * Saves when the handle closes or the system stops. Call it after the members have been added to the lifetime.
 *
 * A group that stops as a whole rejects new commands, and saves until those in flight are included. In a shutdown it does
 * so only after the program's actors have stopped, because their hooks may write.
 */
export function saveAtStop(lifetime: Lifetime, members: StartedMembers, save: SaveState): void {
  const { host, name: group } = lifetime;
  const { ids, local, find } = members;
  const isWhole = (): boolean => [...ids()].every((id) => local().includes(id));
  let savedAt: number | undefined;
  /** A member that does not answer delays only the first round. */
  let asked = ids;
  /** Returns false if no command has been applied since the last round. */
  const round = async (): Promise<boolean> => {
    if (host.isEnded || local().length === 0) return false;
    const { answering, goal } = await catchUp(host, { ...members, ids: asked }, savedAt);
    asked = () => answering;
    if (goal === savedAt) return false;
    const saves = local().map(async (member) => {
      if (answering.includes(member) && !(await saveMember(host, find(member), save)))
        host.log.warn({ group, member }, 'a member could not save its state, so its next start replays its log');
    });
    await Promise.all(saves);
    savedAt = goal;
    return true;
  };
  const lastRounds = async (): Promise<void> => {
    if (host.isEnded) return;
    // The requests of the round queue behind these.
    for (const id of local()) void askCheck(host, find(id), { kind: 'stop-commands' }, { timeout: TIMEOUT.local });
    for (let left = ROUNDS_MAX; left > 0; left--) if (!(await round())) return;
  };
  const once = (work: () => Promise<unknown>): (() => Promise<void>) => {
    let running: Promise<void> | undefined;
    // The work rejects only if the owner ends meanwhile.
    return () => (running ??= lifetime.untilDone((done) => void work().then(done, done)));
  };
  const [saveNow, saveFinally] = [once(round), once(lastRounds)];
  lifetime.defer(
    host.beforeShutdown(async (phase) => {
      if (phase !== 'stopping') return;
      if (isWhole()) host.beforeServicesStop(saveFinally);
      await saveNow();
    }),
  );
  lifetime.defer(() => (isWhole() ? saveFinally() : saveNow()));
}

async function positionOf(host: ClientHost, member: CheckedMember | undefined, timeout: number) {
  const reply = await askCheck(host, member, { kind: 'applied-position' }, { timeout });
  return reply?.kind === 'applied-position' ? reply : undefined;
}

/**
 * Waits until the members have applied every acknowledged command, and returns those that answer. It also waits for other
 * processes, which may stop next and then have no quorum to learn from.
 */
async function catchUp(host: ClientHost, { ids, local, find }: StartedMembers, savedAt: number | undefined) {
  const positionsOf = async (members: readonly string[]) => {
    const asks = members.map(async (id) => {
      const reply = await positionOf(host, find(id), local().includes(id) ? TIMEOUT.local : TIMEOUT.remote);
      return reply && Number.isSafeInteger(reply.position) ? [{ id, position: reply.position }] : [];
    });
    return (await Promise.all(asks)).flat();
  };
  const first = await positionsOf([...ids()]);
  const goal = Math.max(...first.map(({ position }) => position));
  for (let known = first, end = host.now() + TIMEOUT.catchUp; goal !== savedAt && host.now() < end; ) {
    const behind = known.filter(({ position }) => position < goal);
    if (behind.length === 0) break;
    await host.sleep(POLL_MILLISECONDS);
    known = await positionsOf(behind.map(({ id }) => id));
  }
  return { answering: first.map(({ id }) => id), goal };
}

async function saveMember(host: ClientHost, member: CheckedMember | undefined, save: SaveState): Promise<boolean> {
  const own = await positionOf(host, member, TIMEOUT.local);
  if (!own?.needsSave) return own !== undefined;
  let end = host.now() + TIMEOUT.save;
  const ask = async <Reply>(request: object): Promise<Reply | undefined> => {
    const reply = await askCheck<Reply, object>(host, member, request, { timeout: Math.max(1, end - host.now()) });
    if (reply === undefined) end = 0;
    return reply;
  };
  for (; host.now() < end; await host.sleep(POLL_MILLISECONDS)) {
    const isSaved = await save(ask, own.position);
    if (isSaved) await ask({ kind: 'state-saved', position: own.position });
    if (isSaved !== undefined) return isSaved;
  }
  return false;
}
