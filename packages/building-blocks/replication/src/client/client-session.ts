/** The client's side of a session. It numbers commands and tracks which have completed. */
export class ClientSession {
  readonly id: number;
  /** The replicas have dropped the session, so they reject all its commands. */
  isExpired = false;
  private next = 0;
  private below = 0;
  private readonly ended = new Set<number>();

  constructor(id: number) {
    this.id = id;
  }

  /** All commands below this number have completed, so their results may be dropped. */
  get answeredBelow(): number {
    return this.below;
  }

  take(): number {
    return this.next++;
  }

  /** Returns the number after that of the last earlier command that has not completed, or else `answeredBelow`. */
  awaitedBelow(sequence: number): number {
    let below = sequence;
    while (this.ended.size > 0 && this.ended.has(below - 1)) below--;
    return below;
  }

  /** Marks a command as answered or abandoned. It is never sent again. */
  end(sequence: number): void {
    if (sequence !== this.below) this.ended.add(sequence);
    else
      do this.below++;
      while (this.ended.size > 0 && this.ended.delete(this.below));
  }
}
