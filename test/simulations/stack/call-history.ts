/** A history of calls, in the form that the checkers take. */
import { type Call, checkLinearizability, HistoryRecorder, type Model, reportLinearizability } from '@troupe/check';
import type { Result } from './workload.ts';

const SEARCH_BYTES_MAX = 128 * 1024 * 1024;

/** The calls of all clients of one service. */
export class CallHistory extends HistoryRecorder<Call> {
  /** The keys of all recorded calls. */
  readonly keys = new Set<string>();

  /** Records a call and its outcome. An error that promises no effect is recorded as `fail`, so the checker verifies that. */
  async add<T>(client: number, call: Call, perform: () => Promise<Result<T>>): Promise<Result<T>> {
    if (call.key !== undefined) this.keys.add(String(call.key));
    this.invoke(client, call);
    const result = await perform();
    if (result.type === 'ok') this.ok(client, result.value);
    else this[result.type](client);
    return result;
  }

  /** Records a call that is repeated until it succeeds. */
  async addFinal(client: number, call: Call, perform: () => Promise<unknown>): Promise<void> {
    await this.add(client, call, async () => ({ type: 'ok', value: await perform() }));
  }

  /** Returns `true`, or the checker's report. A search that exceeds its budget counts as a violation. */
  isLinearizable<State>(model: Model<State, Call, unknown>): true | string {
    const history = this.history();
    const result = checkLinearizability(history, model, { bytes: SEARCH_BYTES_MAX });
    return result.verdict === 'ok' || reportLinearizability(history, model, result).lines.join('\n');
  }
}
