/** An intrusive doubly linked list: the members hold the links, so the list allocates no nodes. */

export interface Link<T> {
  previous: T | undefined;
  next: T | undefined;
}

export class Chain<T extends Link<T>> {
  first: T | undefined = undefined;
  last: T | undefined = undefined;
  /** The cursors of the `back()` iterations in progress. */
  private walks: Set<{ at: T | undefined }> | undefined = undefined;

  add(member: T): void {
    member.previous = this.last;
    member.next = undefined;
    if (this.last === undefined) this.first = member;
    else this.last.next = member;
    this.last = member;
  }

  remove(member: T): void {
    if (!this.has(member)) return;
    if (this.walks !== undefined) for (const walk of this.walks) if (walk.at === member) walk.at = member.previous;
    if (member.previous === undefined) this.first = member.next;
    else member.previous.next = member.next;
    if (member.next === undefined) this.last = member.previous;
    else member.next.previous = member.previous;
    member.previous = undefined;
    member.next = undefined;
  }

  has(member: T): boolean {
    return member.previous !== undefined || this.first === member;
  }

  /** Returns the members in insertion order. */
  toArray(): T[] {
    const members: T[] = [];
    for (let member = this.first; member !== undefined; member = member.next) members.push(member);
    return members;
  }

  /**
   * Iterates from last to first. The list may change meanwhile: removed members are skipped, and new ones are not
   * visited.
   */
  *back(): Generator<T, void, undefined> {
    const walk = { at: this.last };
    this.walks ??= new Set();
    this.walks.add(walk);
    try {
      for (let member = walk.at; member !== undefined; member = walk.at) {
        walk.at = member.previous;
        yield member;
      }
    } finally {
      this.walks.delete(walk);
    }
  }
}
