/** The list that a group stands for, as far as its results have shown it. It has never changed its members. */
export class PlainList {
  violation: string | undefined;
  /** The length that every call from now on must see. */
  length = 0;
  readonly #ids: number[] = [];
  readonly #positions = new Map<number, number>();

  /** @param lengthBefore the value of `length` when the call began */
  onAppended(id: number, position: number, lengthBefore: number): void {
    if (position < lengthBefore) this.fail(`${id} was appended at ${position}, to a list of ${lengthBefore}`);
    this.#note(id, position);
  }

  onRead(ids: readonly number[], lengthBefore: number): void {
    if (ids.length < lengthBefore) this.fail(`a read returned ${ids.length} of ${lengthBefore} items`);
    for (const [position, id] of ids.entries()) this.#note(id, position);
  }

  fail(violation: string): void {
    this.violation ??= violation;
  }

  #note(id: number, position: number): void {
    if ((this.#ids[position] ?? id) !== id)
      this.fail(`position ${position} holds both ${this.#ids[position]} and ${id}`);
    if ((this.#positions.get(id) ?? position) !== position) this.fail(`${id} was applied twice`);
    this.#ids[position] = id;
    this.#positions.set(id, position);
    this.length = Math.max(this.length, position + 1);
  }
}
