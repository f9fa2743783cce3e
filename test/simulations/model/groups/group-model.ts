/**
 * An operator of a replicated group, whose members are threads or processes. Between the client's operations, members
 * restart, stay away, lose their stores, join and leave, and the group is restored from a backup. After each event, the
 * group must become healthy and have all its data.
 */
import type { System } from '@troupe/actors';
import { nats } from '@troupe/nats';
import { clientHost, removeDurably } from '@troupe/service-kit';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';

import type { Model, Run } from '../run.ts';
import { PROCESSES } from '../simulation.ts';
import type { GroupHandle, Subject } from './subject.ts';

interface Member {
  readonly system: System;
  handle: GroupHandle;
}

const FOUNDERS = PROCESSES.slice(0, 3);
const OPERATIONS_MAX = 8;
const POLL_TICKS = 250;
/** About as long as a first start takes. */
const START_TICKS = 120;

const ALWAYS_LOGGED = /another process is down|out of memory/;
const OF_MEMBERSHIP = /no (usable )?store|members that Raft was started with|not known to be members/;
/** The warnings and errors that are expected once an event has happened. */
const LOGGED_AFTER: Readonly<Record<string, RegExp>> = {
  'a thread crashes': /node exited/,
  'a store is lost': new RegExp(`a member are missing|STORE_MISSING|rebuilt the store|${OF_MEMBERSHIP.source}`),
  'the group is recovered': new RegExp(`recovered a store|${OF_MEMBERSHIP.source}`),
  'a restore is interrupted': /moving a store of an interrupted restore aside/,
  'a member is added': OF_MEMBERSHIP,
};

export class GroupModel implements Model<Member> {
  readonly steps = 5;

  readonly #run: Run;
  readonly #subject: Subject;
  readonly #isCluster: boolean;
  readonly #hasWorkers: boolean;
  readonly #spares = PROCESSES.slice(FOUNDERS.length);
  #members = FOUNDERS;
  #founders = FOUNDERS;
  #storage: { readonly directory: string; readonly restore?: string } = { directory: 'data' };
  #absent: string | undefined;
  /** The folders that are deleted before the next start. */
  #lost: string[] = [];
  /** The member from which the next start recovers the group. */
  #survivor: string | undefined;
  /** The processes whose last start has recovered the group from their own files. */
  readonly #recovered = new Set<string>();
  #joins = false;

  constructor(run: Run, subject: Subject) {
    this.#run = run;
    this.#subject = subject;
    this.#isCluster = run.oneIn(2, 'cluster');
    this.#hasWorkers = run.oneIn(this.#isCluster ? 4 : 2, 'workers');
  }

  get processes(): readonly string[] {
    return this.#isCluster ? this.#members.filter((member) => member !== this.#absent) : ['a'];
  }

  expectsLog(text: string): boolean {
    const isCaused = ([event, pattern]: [string, RegExp]): boolean =>
      this.#run.reached.has(event) && pattern.test(text);
    return ALWAYS_LOGGED.test(text) || Object.entries(LOGGED_AFTER).some(isCaused);
  }

  async start({ name }: SimulatedProcess<Run>): Promise<Member> {
    const system = await createSystem({
      nodes: this.#hasWorkers ? [{ name: 'n1', restarts: 20 }] : 'inline',
      ...(this.#isCluster && { cluster: nats({ servers: 'broker:4222', name: 'model', process: name }) }),
    });
    const { disk } = clientHost(system);
    for (const folder of this.#lost) await removeDurably(disk, disk.resolve(`${this.#storage.directory}/${folder}`));
    return { system, handle: await this.#open(system, name) };
  }

  #open(system: System, name: string): Promise<GroupHandle> {
    const storage = { ...this.#storage, create: true, ...(this.#joins && { join: true }) } as const;
    const placement = this.#isCluster
      ? { processes: this.#founders, node: this.#nodeOf(name) }
      : { nodes: Object.fromEntries(this.#members.map((member) => [member, this.#nodeOf(member)])) };
    const options = { ...placement, storage };
    if (this.#isCluster && this.#survivor === name) this.#recovered.add(name);
    else this.#recovered.delete(name);
    return (
      (this.#survivor && this.#subject.recover?.(system, options, this.#survivor)) ||
      this.#subject.start(system, options)
    );
  }

  async step(): Promise<void> {
    const [run, { replacement, changesMembers }] = [this.#run, this.#subject];
    await this.#operate();
    const events = [
      ...[this.#restartAll, this.#interrupt, this.#restore, this.#reopen],
      ...(this.#subject.recover && this.#members === this.#founders ? [this.#recover] : []),
      ...(replacement === 'none' ? [] : [this.#loseStore]),
      ...(changesMembers && this.#spares.length > 0 ? [this.#add, this.#add] : []),
    ];
    const smallest = this.#isCluster && this.#subject.needsListedSize ? this.#founders : FOUNDERS;
    const shrinks = this.#members.length > smallest.length && run.oneIn(2, 'removal');
    await (shrinks ? this.#remove : run.pick('event', events)).call(this, run.pick('member', this.#members));
    await this.finish();
  }

  async finish(): Promise<void> {
    const run = this.#run;
    for (const process of this.processes)
      while (!(await run.world.call(process, ({ system }) => system.health())).isHealthy)
        await run.world.sleep(POLL_TICKS);
    await run.call<Member>('verify', async ({ handle }) => {
      await this.#subject.verify(handle, this.#members);
      if (this.#subject.changesMembers)
        run.expect('the members', await handle.listMembers?.(), new Map(this.#members.map((each) => [each, 'voter'])));
    });
  }

  #nodeOf(member: string): string {
    return this.#hasWorkers && member === 'b' ? 'n1' : 'main';
  }

  async #operate(down?: string): Promise<void> {
    const run = this.#run;
    for (let left = run.choose('operations', OPERATIONS_MAX); left >= 0; left--)
      await run.call<Member>('operate', ({ handle, system }) => this.#subject.operate(handle, system, down));
  }

  async #restartAll(): Promise<void> {
    await this.#run.halt();
    await this.#run.resume();
  }

  /** Closes the service, and starts it again in the same system. */
  async #reopen(): Promise<void> {
    await this.#run.call<Member>('the service is reopened', async (member) => {
      await member.handle.close();
      member.handle = await this.#open(member.system, member.system.cluster?.process ?? 'a');
    });
  }

  async #recover(survivor: string): Promise<void> {
    const run = this.#run;
    // A process recovers again only after it has started without the option.
    if (this.#recovered.has(survivor)) await this.#restartAll().then(() => this.finish());
    // The survivor needs time to store the last writes.
    await run.world.sleep(4 * POLL_TICKS);
    await run.halt();
    run.note('the group is recovered');
    this.#lost = this.#members.filter((member) => member !== survivor).map((member) => `raft/${member}`);
    this.#survivor = survivor;
    // The survivor must start first, because it rejects a recovery while it sees another voter.
    const first = this.#isCluster ? [survivor] : [];
    await run.resume(first);
    await run.resume(this.processes.filter((process) => !first.includes(process)));
    [this.#lost, this.#survivor] = [[], undefined];
  }

  /** A process stays away during some operations, or a thread crashes. */
  async #interrupt(member: string): Promise<void> {
    const run = this.#run;
    if (!this.#isCluster) {
      if (this.#hasWorkers) await run.call<Member>('a thread crashes', async ({ system }) => await system.kill('n1'));
      return await run.world.sleep(POLL_TICKS);
    }
    await run.halt([member]);
    run.note('a member is away');
    this.#absent = member;
    await run.world.sleep(4 * POLL_TICKS);
    if (this.#subject.toleratesLoss) await this.#operate(member);
    this.#absent = undefined;
    await run.resume([member]);
  }

  /** A power loss may interrupt the first start from the backup. */
  async #restore(): Promise<void> {
    const [run, { world }] = [this.#run, this.#run];
    const directory = `restored-${run.nextId()}`;
    const [restore, source] = [`/${directory}.backup`, run.pick('process', this.processes)];
    await world.call(source, (member) => (member as Member).handle.backup(restore));
    await run.halt();
    const bytes = (await world.disk(source).readFile(restore)) as Uint8Array;
    for (const disk of PROCESSES.filter((process) => this.#isCluster && process !== source).map((process) =>
      world.disk(process),
    )) {
      await disk.writeFile(restore, bytes);
      await disk.syncDirectory('/');
    }
    run.note('a backup is restored');
    this.#storage = { directory, restore };
    this.#founders = this.#members;
    this.#subject.onRestore?.();
    for (let kills = run.choose('interruptions', 3); kills > 0; kills--) {
      await Promise.race([run.resume(), world.sleep(run.choose('interrupted after', START_TICKS))]);
      run.note('a restore is interrupted');
      for (const process of this.processes) world.kill(process, { powerLoss: true });
    }
    await run.resume();
    this.#storage = { directory };
  }

  async #loseStore(member: string): Promise<void> {
    const [run, { replacement, changesMembers }] = [this.#run, this.#subject];
    const process = this.#isCluster ? member : 'a';
    await run.halt([process]);
    run.note('a store is lost');
    if (this.#isCluster) run.world.disk(member).wipe();
    else this.#lost = this.#subject.foldersOf?.(member) ?? [member];
    const isInvited = this.#isCluster && changesMembers && run.oneIn(2, 'invited');
    this.#joins = replacement === 'join' && !isInvited;
    this.#absent = member;
    const replacing =
      isInvited && run.call<Member>('replaceMember', async ({ handle }) => await handle.replaceMember?.(member));
    await Promise.all([replacing, run.world.sleep(isInvited ? 8 * POLL_TICKS : 0).then(() => run.resume([process]))]);
    [this.#absent, this.#lost, this.#joins] = [undefined, [], false];
  }

  async #add(): Promise<void> {
    const [run, member] = [this.#run, this.#spares.shift() as string];
    const options = this.#isCluster ? {} : { node: 'main' };
    await Promise.all([
      run.call<Member>('a member is added', async ({ handle }) => await handle.addMember?.(member, options)),
      this.#isCluster && run.resume([member]),
      this.#operate(),
    ]);
    this.#members = [...this.#members, member];
  }

  async #remove(member: string): Promise<void> {
    const run = this.#run;
    const isDown = this.#isCluster && run.oneIn(2, 'removed while down');
    this.#members = this.#members.filter((each) => each !== member);
    if (isDown) await run.halt([member]).then(() => run.world.sleep(4 * POLL_TICKS));
    await Promise.all([
      run.call<Member>('a member is removed', async ({ handle }) => await handle.removeMember?.(member)),
      this.#operate(isDown ? member : undefined),
    ]);
    if (this.#isCluster && !isDown) await run.halt([member]);
  }
}
