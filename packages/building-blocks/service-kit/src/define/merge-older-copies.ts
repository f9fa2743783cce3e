/**
 * Repairs copies of all stores that were taken moments apart. The group's record has accepted them, but a core may still
 * find that its member lacks what a peer has seen. Such a member stops its core and keeps serving its log. With
 * `storage.join`, it is then rebuilt from the logs of all members, so several can be repaired together.
 */
import type { NodeId } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import type { Lifetime } from '../lifetime.ts';
import type { Members } from './members.ts';

/** A core finds out when it first reaches its peers, which is usually soon after the start. @units milliseconds */
const PAUSE = { min: 100, max: 10_000, factor: 1.5 } as const;
const STATUS_TIMEOUT = 1_000;

/** Resolves after the first check and its rebuilds. Later checks run until the lifetime closes. */
export async function mergeOlderCopies(
  lifetime: Lifetime,
  members: Members,
  local: readonly NodeId[],
  rebuild: (self: NodeId) => Promise<void>,
): Promise<void> {
  const { host, name } = lifetime;
  let cancelTimer = (): void => {};
  let checking: Promise<void> | undefined;
  const check = async (pause: number): Promise<void> => {
    for (const self of local) {
      const status = await members.ask(self, STATUS_TIMEOUT).catch(() => undefined);
      if (status?.isOlderCopy !== true || lifetime.isClosed) continue;
      await rebuild(self).catch((err: unknown) =>
        host.log.warn({ name, member: self, err }, 'cannot rebuild a member'),
      );
    }
    schedule(nextPause(PAUSE, pause));
  };
  const schedule = (pause: number): void => {
    if (lifetime.isClosed) return;
    // A member serves one copy at a time, so processes must not keep trying together.
    cancelTimer = host.after(Math.ceil(pause * (0.5 + host.random())), () => (checking = check(pause)));
  };
  lifetime.defer(async () => {
    cancelTimer();
    if (!host.isEnded) await checking;
  });
  await host.sleep(PAUSE.min);
  await (checking = check(PAUSE.min));
}
