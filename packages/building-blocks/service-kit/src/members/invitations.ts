/**
 * Only a member's own process can start it. Another process therefore invites it, by registering an actor under a key
 * that names the group and the member. A process that finds its invitation joins, while it starts or while it runs.
 */
import { defineActor } from '@troupe/actors';
import { type ErrorCode, isTroupeError, TroupeError } from '@troupe/protocol';
import type { ClientHost } from '../client-host.ts';
import { spawnReachable } from '../groups/member-actors.ts';
import type { StorageOption } from '../groups/placement.ts';
import type { Lifetime } from '../lifetime.ts';
import type { MemberGroup } from './member-group.ts';

/** The default timeout of a member change, which includes copying the data to a new member. @units milliseconds */
export const CHANGE_TIMEOUT = 60_000;
const RETRY_MILLISECONDS = 1_000;

export const Invitation = defineActor(import.meta, 'Invitation', { init: (_member: string) => ({}), on: {} });

const keyOf = (group: string, member: string): string => `troupe/invitation/${JSON.stringify([group, member])}`;

/** A process with another machine declines, by registering an actor under this key for as long as it is invited. */
const declinedKeyOf = (group: string, member: string): string => `${keyOf(group, member)}/other-machine`;

/** Repeating a member change cannot fix this error. */
export const OTHER_MACHINE = 'TROUPE_RAFT_OTHER_MACHINE';

const otherMachineOf = (group: MemberGroup): ErrorCode => group.otherMachine ?? OTHER_MACHINE;

/** @throws (rejects) the group's code for another machine */
export async function mustNotHaveDeclined(host: ClientHost, group: MemberGroup, member: string): Promise<void> {
  if ((await host.find(declinedKeyOf(group.name, member))).length === 0) return;
  const message = `The process '${member}' cannot join '${group.name}': it runs another version of the machine, or other settings. Its log shows both. Start it with those of the members, and repeat the call.`;
  throw new TroupeError(otherMachineOf(group), message, { data: { name: group.name, member } });
}

/** Invites a process to a group until the result is disposed. */
export function invite(host: ClientHost, group: string, member: string): Promise<AsyncDisposable> {
  return spawnReachable(host, Invitation, member, { offer: keyOf(group, member) });
}

/** Returns the storage with `join` set if this process has been invited to the group. */
export async function withInvitation(host: ClientHost, group: string, storage: StorageOption): Promise<StorageOption> {
  if (storage === 'memory' || host.process === undefined || storage.join === true) return storage;
  return (await host.find(keyOf(group, host.process))).length > 0 ? { ...storage, join: true } : storage;
}

/** Adds this process's member to the group whenever it is invited, until the lifetime closes. */
export function acceptInvitations(lifetime: Lifetime, group: MemberGroup): void {
  const { host } = lifetime;
  const member = host.process as string;
  let invitations: readonly unknown[] = [];
  let isJoining = false;
  const decline = async (): Promise<AsyncDisposable> =>
    lifetime.own(await spawnReachable(host, Invitation, member, { offer: declinedKeyOf(group.name, member) }));
  const join = async (): Promise<void> => {
    isJoining = true;
    let declined: AsyncDisposable | undefined;
    for (let accepted: readonly unknown[] = []; invitations.some((each) => !accepted.includes(each));) {
      try {
        const current = invitations;
        await group.add(member, { timeout: CHANGE_TIMEOUT });
        accepted = current;
      } catch (err) {
        if (lifetime.isClosed) return;
        host.log.warn({ group: group.name, err }, 'this process was invited to a group, and could not join it yet');
        if (isTroupeError(err, otherMachineOf(group))) declined ??= await decline().catch(() => undefined);
        await host.sleep(RETRY_MILLISECONDS).catch(() => {});
      }
    }
    isJoining = false;
    await declined?.[Symbol.asyncDispose]();
  };
  lifetime.onClose(
    host.watch(keyOf(group.name, member), (refs) => {
      invitations = refs;
      if (!isJoining) join().catch(() => {});
    }),
  );
}
