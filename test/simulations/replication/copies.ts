/** Copies a member's state while it applies commands, serves other backups and restarts. */
import type { System } from '@troupe/actors';
import {
  type AskMember,
  type CopyQuery,
  copyState,
  memberMachine,
  restoredSnapshot,
  rewriteSnapshot,
  StateCopy,
  withCopies,
} from '@troupe/replication';
import { statePages } from '@troupe/replication/internal';
import { BackupRun, clientHost, Lifetime, PAGE_BYTES } from '@troupe/service-kit';
import { RESTART } from '@troupe/service-kit/internal';
import { atOnce } from '@troupe/state-machine';
import { codeOf, collect, type Run } from '../model/run.ts';
import { machineOf, Probe } from './faulty-machines.ts';

const [COPIES_MAX, IDLE_TICKS_MAX, ATTEMPTS, STEPS_PER_QUERY_MAX] = [4, 120_000, 4, 8];
const QUERIES_MAX = 1_000;

export class CopyEpisode {
  readonly #run: Run;
  readonly #lifetime: Lifetime;
  readonly #probe = new Probe();
  readonly #machine = memberMachine(machineOf('incremental', this.#probe), {});
  readonly #state = this.#machine.create();
  /** When each copy that the member must hold was last used. */
  readonly #held = new Map<string, number>();
  /** The state at the beginning of the last copy, and the number of commands at its seal. */
  #begun = { index: 0, time: 0, data: Buffer.alloc(0) };
  #sealed = 0;
  #losses = 0;
  #progress = 0;

  constructor(run: Run, system: System) {
    [this.#run, this.#lifetime] = [run, new Lifetime(clientHost(system), 'copies')];
  }

  async play(): Promise<void> {
    const [run, probe, { inner }] = [this.#run, this.#probe, this.#state.inner];
    this.#apply(1_000_000);
    const size = run.deal('size', [0, 0, 0, PAGE_BYTES + run.choose('excess', 9)]);
    inner.padding = '.'.repeat(size);
    inner.padding = inner.padding.slice(this.#machine.snapshot(this.#state).length - size);
    probe.steps = run.pick('steps', [0, 3, 20]);
    const lostAttempts = run.pick('lost attempts', [0, 0, 1, 1, ATTEMPTS - 1, ATTEMPTS]);
    const fails = run.oneIn(8, 'machine throws');
    const source = (attempt: number): AskMember => this.#member(attempt < lostAttempts, fails);
    const backup = new BackupRun(this.#lifetime, { onProgress: ({ bytes }) => (this.#progress = bytes) });
    const outcome = await run
      .deal('reader', [this.#whole, this.#stream, this.#withTail])
      .call(this, backup, source)
      .catch(
        (error) => `${codeOf(error)}${/copy its state: (?!it answered)/.test(error.message) ? ' with a reason' : ''}`,
      );
    const failure =
      this.#losses === ATTEMPTS
        ? 'TROUPE_SERVICE_UNAVAILABLE'
        : fails
          ? 'TROUPE_BACKUP_FAILED with a reason'
          : undefined;
    run.expect('the error of a copy', [outcome, this.#losses <= lostAttempts], [failure, true]);
    // A checkpoint drops the copies whose machine throws.
    if (fails) {
      probe.throws = true;
      if (this.#state.copies) atOnce(this.#state.copies.complete());
      run.expect('whether a checkpoint leaves incomplete copies', this.#state.copies?.isComplete, true);
      probe.throws = false;
    }
    for (const id of this.#held.keys()) if (id.startsWith('other')) this.#query({ kind: 'copy-end', id });
    run.expect('the copies and serializers that remain', [this.#held.size, probe.open], [0, 0]);
    run.expect('the position', this.#machine.query(this.#state, { kind: 'position' }), {
      kind: 'position',
      index: this.#state.index,
    });
    await this.#lifetime.close();
  }

  #apply(delay: number): void {
    const at = { index: this.#state.index + 1, time: this.#state.time + delay };
    for (const command of [{ kind: 'open-session' }, `[${at.index},0,0,""]`])
      this.#machine.apply(this.#state, command as never, at as never);
    this.#run.expect('the time of the state', this.#state.time, at.time);
    for (const [id, usedAt] of this.#held) if (at.time - usedAt > IDLE_TICKS_MAX) this.#held.delete(id);
  }

  #query(query: CopyQuery) {
    const held = this.#held;
    let steps = 0;
    this.#probe.onStep = () => void steps++;
    const answer = this.#machine.query(this.#state, query);
    if (query.kind === 'copy-end') held.delete(query.id);
    else if (answer.kind !== 'failed' && (query.kind === 'copy-begin' || held.has(query.id)))
      held.set(query.id, this.#state.time);
    if (held.size > COPIES_MAX) held.delete(held.keys().next().value as string);
    if (answer.kind !== 'failed')
      this.#run.expect(`whether ${query.kind} finds no copy`, answer.kind === 'copy-lost', !held.has(query.id));
    this.#run.expect('whether a query blocks the thread', steps > STEPS_PER_QUERY_MAX, false);
    return answer;
  }

  #member(losesCopy: boolean, fails: boolean): AskMember {
    const [run, state] = [this.#run, this.#state];
    const beginOther = (): unknown => this.#query({ kind: 'copy-begin', id: `other ${run.nextId()}`, hasTail: false });
    let [others, queries] = [0, 0];
    const disturb = (query: Extract<CopyQuery, { index: number }>): void => {
      if (run.oneIn(2, 'command')) this.#apply(run.pick('time', [1, IDLE_TICKS_MAX]));
      for (; (losesCopy || others < COPIES_MAX - 1) && run.oneIn(4, 'another backup'); others++) beginOther();
      const isLate = query.kind !== 'copy-page' || query.offset > 0 || this.#begun.data.length <= PAGE_BYTES;
      if (losesCopy && isLate && !run.oneIn(3, 'later')) this.#apply(IDLE_TICKS_MAX + 1);
      if (!fails && state.copies && run.oneIn(8, 'checkpoint')) {
        atOnce(state.copies.complete());
        run.expect('the copies after a checkpoint', [state.copies.isComplete, this.#probe.open], [true, 0]);
      }
      for (const change of [{ index: 0 }, { id: '' }])
        run.expect('an unknown copy', this.#machine.query(state, { ...query, ...change }).kind, 'copy-lost');
    };
    return async (query) => {
      if (++queries > QUERIES_MAX) throw new Error('The copy does not end.');
      if (query.kind === 'copy-end') {
        this.#query(query);
        return this.#query({ kind: 'copy-seal', id: query.id, index: this.#begun.index });
      }
      if (query.kind === 'copy-begin')
        this.#begun = { index: state.index, time: state.time, data: Buffer.from(this.#machine.snapshot(state)) };
      else disturb(query);
      if (query.kind === 'copy-seal') this.#sealed = this.#probe.count;
      this.#probe.throws = fails;
      // The first reply may be lost, so that the query is repeated.
      if (query.kind !== 'copy-begin' && !fails && run.oneIn(3, 'repeated')) {
        this.#query(query);
        this.#apply(0);
      }
      const answer = this.#query(query);
      this.#probe.throws = false;
      if (answer.kind === 'copy-lost') this.#losses++;
      return answer;
    };
  }

  #expectCopy(index: number, time: number, pages: readonly Uint8Array[]): void {
    this.#run.expect('a copy', { index, time, data: Buffer.concat(pages) }, this.#begun);
    this.#run.expect('its pages', pages.length, Math.ceil(this.#begun.data.length / PAGE_BYTES));
    if (this.#losses === 0) this.#run.expect('its progress', this.#progress, this.#begun.data.length);
  }

  async #whole(backup: BackupRun, source: (attempt: number) => AskMember): Promise<void> {
    const { index, time, pages } = await copyState(backup, source);
    this.#expectCopy(index, time, pages);
    const data = this.#run.pick('restored', [Buffer.concat(pages), Buffer.of(1), undefined]);
    const restoring = restoredSnapshot(backup.lifetime.host, machineOf('json', new Probe()), {
      load: async () => data,
    } as never);
    const expected = data && (data.length > 1 ? [index, time] : 'TROUPE_BACKUP_MISMATCH');
    this.#run.expect('a restore', await restoring.then((each) => each && [each.index, each.time], codeOf), expected);
  }

  async #stream(backup: BackupRun, source: (attempt: number) => AskMember): Promise<void> {
    for (const [output, pages] = [statePages(backup, source, 'part'), [] as Uint8Array[]]; ;) {
      const { done, value } = await output.next();
      if (done) return this.#expectCopy(...value, pages);
      if (value[1] === RESTART)
        this.#run.expect('whether a restart discards anything', pages.splice(0).length > 0, true);
      else pages.push(value[1]);
    }
  }

  #withTail(backup: BackupRun, source: (attempt: number) => AskMember): Promise<void> {
    return withCopies(backup, async (attempt) => {
      using copy = new StateCopy(backup, source(attempt));
      await copy.begin(true);
      this.#run.expect('the size of a copy', await copy.size(), this.#begun.data.length);
      const pages = await copy.read();
      await copy.seal();
      const tail = Buffer.concat(await collect(copy.pages('tail', false)));
      this.#expectCopy(copy.index, copy.time, pages);
      const [probe, turns] = [new Probe(), [0]];
      const machine = machineOf('incremental', probe);
      probe.onStep = () => turns.push((turns.pop() as number) + 1);
      const host = { nextTurn: async () => void turns.push(0) };
      const { data } = await rewriteSnapshot(host, machine, Buffer.concat(pages), (_state, replay) => replay(tail));
      const { inner, sessions } = memberMachine(machine, {}).restore(data).inner;
      this.#run.expect(
        'the commands and sessions after the tail',
        [inner.marks.length, sessions.size],
        [this.#sealed, 0],
      );
      this.#run.expect('whether a restore blocks the thread', Math.max(...turns) > STEPS_PER_QUERY_MAX, false);
    });
  }
}
