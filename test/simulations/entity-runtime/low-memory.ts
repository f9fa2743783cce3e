/** Raises the store's memory alarm. Handlers that add data are then rolled back, and all others continue. */
import { type EntityContext, eventLog } from '@troupe/entity';
import { partOf, ShardHost } from '@troupe/entity/internal';
import { runCompensation } from '@troupe/service-kit/internal';
import type { Harness, Workload } from './harness.ts';
import { type Code, Programmable } from './programmable.ts';

interface State {
  text: string;
}

const FULL = 'TROUPE_SERVICE_MEMORY_FULL';
const INITIAL_LENGTH = 1_000;

export class LowMemory implements Workload {
  readonly steps: number = 60;
  readonly expectedLogs: RegExp = /MEMORY_FULL/;
  readonly operations: Workload['operations'] = {
    'ask with low memory': [9, () => this.#ask()],
    'send with low memory': [1, () => this.#send()],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<State>;
  readonly #transient: Programmable<State>;

  constructor(harness: Harness) {
    this.#harness = harness;
    const init = (): State => ({ text: '.'.repeat(INITIAL_LENGTH) });
    const activated = (_state: State, ctx: EntityContext<State>): unknown =>
      ctx.key.startsWith('saved') && ctx.items.put('', 0);
    this.#entity = new Programmable(harness, 'Growing', { init, eventLog: eventLog(), hooks: { activated } });
    this.#transient = new Programmable(harness, 'Transient', { init, durable: false });
  }

  #setAlarm(isRaised: boolean): void {
    partOf(this.#harness.system.kernel, ShardHost, 'entity').fullMembers = isRaised ? ['member'] : [];
  }

  #newKey(isBlank: boolean): string {
    return `${isBlank ? 'blank' : 'saved'} ${this.#harness.run.nextId()}`;
  }

  async #ask(): Promise<void> {
    const { run, system } = this.#harness;
    const isBlank = run.oneIn(4, 'new entity');
    const key = this.#newKey(isBlank);
    const exemption = run.oneIn(4, 'exempt')
      ? run.deal('exemption', ['no alarm', 'erase', 'compensation', 'transient'])
      : undefined;
    const [growth, puts, deletes] = [
      run.deal('growth', [0, 0, -1, 8, 9]),
      run.pick('puts', [0, 0, 1]),
      run.pick('deletes', [0, 0, 1]),
    ];
    const [appends, reminds] = [run.oneIn(3, 'event'), run.oneIn(8, 'reminder')];
    const code: Code<State> = (state, ctx) => {
      state.text = '.'.repeat(INITIAL_LENGTH + growth);
      if (exemption === 'transient') return;
      if (puts) ctx.items.put('new', 0);
      if (deletes) ctx.items.delete('');
      if (appends) ctx.append('');
      if (reminds) ctx.remind('write', 1e12);
      if (exemption === 'erase') ctx.erase();
    };
    const grows =
      (isBlank ? growth !== 0 : growth > 8) ||
      puts > deletes ||
      reminds ||
      (appends && puts === deletes && growth >= 0);
    const entity = exemption === 'transient' ? this.#transient : this.#entity;
    const call = async (): Promise<void> =>
      run.expect(
        'the reply',
        await entity.write(key, code, { requestId: key }),
        grows && !exemption ? FULL : undefined,
      );
    this.#setAlarm(exemption !== 'no alarm');
    await (exemption === 'compensation'
      ? runCompensation(system.kernel, key, new AbortController().signal, call)
      : call());
  }

  /** An existing entity takes one message at a time. Accepted messages and tells wait for the end of the alarm. */
  async #send(): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run, store } = harness;
    const isBlank = run.oneIn(3, 'new entity');
    const [key, payload] = [this.#newKey(isBlank), entity.payload((state) => (state.text += '.'.repeat(100)))];
    let accepted = 0;
    this.#setAlarm(true);
    for (const [index, verb] of run.several(3, () => run.pick('verb', ['send', 'tell'])).entries()) {
      const outcome = await (verb === 'send'
        ? harness.outcome(entity.ref(key).send.write(payload))
        : entity.write('sender', (_state, ctx) => ctx.tell(entity.ref(key)).write(payload)));
      run.expect(`the ${verb}`, outcome, verb === 'send' && (isBlank || index > 0) ? FULL : undefined);
      if (outcome === undefined) accepted++;
      await harness.sleep();
      run.expect('the inbox', store.rows.get(`Growing/${key}`)?.extras?.inbox?.length, isBlank ? undefined : 1);
    }
    this.#setAlarm(false);
    await harness.sleep(3_500);
    run.expect(
      'the applied messages',
      await entity.read(key, ({ text }) => (text.length - INITIAL_LENGTH) / 100),
      accepted,
    );
  }
}
