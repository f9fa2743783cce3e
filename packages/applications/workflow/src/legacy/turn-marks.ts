/** A run under earlier rules may move between releases, so each of its turns records how it was run. */

export interface Marks {
  /** Set if release 0.2 would have run the turn differently. A turn without it is replayed as that release did. */
  hasNewRules?: true;
  /** Set if the loser of a race kept its event, where release 0.3 would have passed it on. */
  hasKeptEvent?: true;
}

/** Returns the lowest version of the format whose readers replay a turn with these marks correctly. */
export const versionFor = ({ hasNewRules, hasKeptEvent }: Marks): 1 | 2 | 3 =>
  hasNewRules ? (hasKeptEvent ? 3 : 2) : 1;

export class TurnMarks {
  isReplaying = false;
  private marks: Marks = {};

  /** @param marks The recorded decisions in a replay, and otherwise the new ones. */
  begin(marks: Marks, isReplaying: boolean): void {
    this.marks = marks;
    this.isReplaying = isReplaying;
  }

  /** Sets a mark. Returns false in a replay of a turn that was recorded without it. */
  mark(name: keyof Marks = 'hasNewRules'): boolean {
    return this.isReplaying ? this.marks[name] === true : (this.marks[name] = true);
  }
}
