/**
 * Decides when processes get their own `process.env` and output. A simulation that was written for release 0.2.0 may
 * rely on sharing the real ones. It cannot use an API that the release rejected, so the first such call separates them.
 */
import { appendLog, type LogEntry } from '../actors/nodes/cluster.ts';

export class Separation {
  hasBegun: boolean;
  /** The output that processes have printed so far. It joins the log when they are separated. */
  readonly printed: LogEntry[] = [];
  private readonly logs: LogEntry[];
  private readonly realEnv = process.env;
  private readonly formerValues = new Map<string, string | undefined>();

  constructor(logs: LogEntry[], hasBegun: boolean) {
    this.logs = logs;
    this.hasBegun = hasBegun;
  }

  /** Applies a process's change to the real variables, until the processes are separated. */
  shareVariable(name: string, value: string | undefined): void {
    if (this.hasBegun) return;
    if (!this.formerValues.has(name)) this.formerValues.set(name, this.realEnv[name]);
    this.setReal(name, value);
  }

  begin(): void {
    if (this.hasBegun) return;
    this.hasBegun = true;
    for (const [name, value] of this.formerValues) this.setReal(name, value);
    for (const entry of this.printed) appendLog(this.logs, entry);
    this.logs.sort((a, b) => a.at - b.at);
  }

  private setReal(name: string, value: string | undefined): void {
    if (value === undefined) delete this.realEnv[name];
    else this.realEnv[name] = value;
  }
}
