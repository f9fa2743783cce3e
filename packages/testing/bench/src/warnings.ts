/** Collects the warnings of a system's log as sentences for a report. */

/** The most distinct warnings that a result lists. */
const WARNINGS_MAX = 20;
/** The fields of a log record that say what it is about. */
const SUBJECTS = ['actor', 'entity', 'key', 'handler', 'kind'];

export type LogRecord = Readonly<Record<string, unknown>>;

export class Warnings {
  /** By message and subject. */
  readonly #texts = new Map<string, string>();

  add(record: LogRecord): void {
    const { msg = JSON.stringify(record), milliseconds, messages } = record;
    const subject = SUBJECTS.flatMap((name) => (typeof record[name] === 'string' ? `${name} ${record[name]}` : []));
    // A node reads its clock once for a batch of quick messages, and the record names the last of them.
    const isOfBatch = typeof messages === 'number' && messages > 1;
    const key = JSON.stringify([msg, subject, isOfBatch]);
    if (this.#texts.size >= WARNINGS_MAX || this.#texts.has(key)) return;
    const time = typeof milliseconds === 'number' ? ` for ${milliseconds} ms` : '';
    const about = isOfBatch
      ? `one of ${messages} messages, of which the last was for ${subject.join(', ')}. --explain shows the longest call of each handler.`
      : subject.join(', ');
    this.#texts.set(key, subject.length === 0 ? String(msg) : `${msg}${time}: ${about}`);
  }

  /** Returns the warnings, and forgets them. */
  take(): string[] {
    const texts = [...this.#texts.values()];
    this.#texts.clear();
    return texts;
  }
}
