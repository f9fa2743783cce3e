/** Gives tickets to tasks, and finds a task by its ticket. A Map would cost a tenth of a small task. */

const TICKET_MAX = 2 ** 31 - 1;

export class TicketTable<Entry extends { ticket: number }> {
  size = 0;
  /** By the low bits of the ticket. At most half full. */
  private entries: (Entry | undefined)[] = new Array<undefined>(64).fill(undefined);
  private lastTicket = 0;

  get(ticket: number): Entry | undefined {
    const entry = this.entries[ticket & (this.entries.length - 1)];
    return entry?.ticket === ticket ? entry : undefined;
  }

  /** Returns a ticket that `add` accepts. Tickets are positive and increase, until they wrap around. */
  nextTicket(): number {
    if (2 * this.size >= this.entries.length) this.grow();
    const { entries } = this;
    do this.lastTicket = this.lastTicket === TICKET_MAX ? 1 : this.lastTicket + 1;
    while (entries[this.lastTicket & (entries.length - 1)] !== undefined);
    return this.lastTicket;
  }

  add(entry: Entry): void {
    this.entries[entry.ticket & (this.entries.length - 1)] = entry;
    this.size++;
  }

  delete(entry: Entry): void {
    this.entries[entry.ticket & (this.entries.length - 1)] = undefined;
    this.size--;
  }

  private grow(): void {
    const { entries } = this;
    this.entries = new Array<undefined>(2 * entries.length).fill(undefined);
    this.size = 0;
    for (const entry of entries) if (entry !== undefined) this.add(entry);
  }
}
