/** A running `Ledger`, and the numbers and notes that each of its members must have. */
import type { System } from '@troupe/actors';
import { clientHost, findMembers } from '@troupe/service-kit';
import type { SimulatedDisk } from '@troupe/sim';
import type { Run } from '../model/run.ts';
import { type Details, Ledger, type LedgerHandle } from './ledger.ts';

export const MEMBERS: readonly string[] = [...'abc'];
export const NODES: Record<string, string> = Object.fromEntries(MEMBERS.map((member) => [member, 'main']));

export class LedgerGroup {
  declare handle: LedgerHandle;
  readonly run: Run;
  readonly name: string;
  readonly crashStop: boolean;
  system: System;
  directory: string;
  members: Map<string, Details> = new Map(MEMBERS.map((member) => [member, { numbers: [], notes: [] }]));

  constructor(run: Run, system: System) {
    [this.run, this.system, this.name] = [run, system, `ledger-${run.nextId()}`];
    this.directory = `/${this.name}`;
    this.crashStop = run.deal('crash-stop', [false, true]);
  }

  get disk(): SimulatedDisk {
    return clientHost(this.system).disk as SimulatedDisk;
  }

  of(member: string): Details {
    return this.members.get(member) as Details;
  }

  options(storage: object | 'memory' = {}) {
    const { name, directory, crashStop } = this;
    return {
      name,
      nodes: NODES,
      options: { crashStop },
      storage: storage === 'memory' ? storage : { directory, ...storage },
    };
  }

  async start(storage?: object | 'memory'): Promise<void> {
    if (this.handle && storage !== 'memory') for (const member of MEMBERS) this.onRestart(member);
    this.handle = await Ledger.start(this.system, this.options(storage));
  }

  onRestart(member: string, numbers: number[] = this.of(member).numbers): void {
    this.members.set(member, { numbers, notes: ['restarted'] });
  }

  write(
    member: string = this.run.pick('member', MEMBERS),
    bytes = 0,
    number: number = this.run.nextId(),
  ): Promise<unknown> {
    this.of(member).numbers.push(number);
    return this.handle.request({ kind: 'write', number, padding: new Uint8Array(bytes) }, { member, timeout: 60_000 });
  }

  /** Sends a request as the handle of another process or release does. */
  async ask(member: string, request: object): Promise<Record<string, unknown>> {
    type Member = { ask: { request(request: object): Promise<never> } };
    const refs = await findMembers<Member>(clientHost(this.system), { protocol: 'service', group: this.name });
    return await (refs.get(member as never) as Member).ask.request(request);
  }

  hasLeft(member: string): boolean {
    return this.crashStop && this.of(member).notes.includes('restarted');
  }

  async verify(handle: LedgerHandle = this.handle): Promise<void> {
    const expected = MEMBERS.map((id) => [
      id,
      { node: 'main', details: this.of(id), ...(this.hasLeft(id) && { hasLeft: true }) },
    ]);
    this.run.expect('the statuses', [...(await handle.status())], expected);
  }
}
