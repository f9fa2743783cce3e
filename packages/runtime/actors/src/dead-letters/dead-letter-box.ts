/** A buffer of one node's dead letters, limited by count and by approximate size. The oldest letters are evicted. */

/** The number of letters kept per node. Older ones are only counted. */
const KEPT = 1_000;

export class DeadLetterBox<Letter extends { readonly size: number }> {
  /** Oldest first. It grows to twice `KEPT` before it is trimmed. */
  private letters: Letter[] = [];
  private bytes = 0;

  get last(): Letter | undefined {
    return this.letters.at(-1);
  }

  /** Oldest first. */
  get kept(): Letter[] {
    return this.letters.slice(-KEPT);
  }

  add(letter: Letter, bytesMax: number): void {
    const { letters } = this;
    this.bytes += letter.size;
    if (letters.push(letter) >= 2 * KEPT) this.forget(KEPT);
    let oldest = 0;
    for (let bytes = this.bytes; bytes > bytesMax && oldest < letters.length - 1; oldest++)
      bytes -= letters[oldest]?.size ?? 0;
    // Evict at least a sixteenth, because each eviction moves all remaining letters.
    if (oldest > 0) this.forget(Math.min(Math.max(oldest, letters.length >> 4), letters.length - 1));
  }

  /** Removes the letters that `select` does not accept. */
  keep(select: (letter: Letter) => boolean): void {
    this.letters = this.kept.filter(select);
    this.bytes = this.letters.reduce((sum, { size }) => sum + size, 0);
  }

  private forget(oldest: number): void {
    for (const { size } of this.letters.splice(0, oldest)) this.bytes -= size;
  }
}
