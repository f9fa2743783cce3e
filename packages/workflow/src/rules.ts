/** The decisions on which the guarantees of workflows rest. Each injected bug of the simulation replaces one. */

export interface Rules {
  /** The order in which a replay gives the recorded turns to the function. */
  replayOrder<Turn>(turns: readonly Turn[]): readonly Turn[];
  /** Whether an event that no operation waits for is kept. */
  keepsEarlyEvent(): boolean;
  /** Whether a step that has been started this often, and was then rejected or given up, may have taken effect. */
  mayHaveEffect(starts: number, isRejected: boolean): boolean;
  /** Chooses the step to compensate next, among those that remain in the order of their calls. */
  nextToUndo<Step>(steps: readonly Step[]): Step | undefined;
  /** Whether a run with a step in flight sets a reminder, which resumes it after a crash. */
  setsWatchdog(): boolean;
  /** Whether a start with a known id is a repetition, and begins no run. */
  isRepeatedStart(hasRun: boolean): boolean;
  /** Whether the decisions of a turn need an item of their own, given the number of turns that are already stored. */
  storesDecisionsApart(turn: number, saved: number): boolean;
  /** Whether a new wait gets an event, and not the loser of a race. */
  takesBackEvent(): boolean;
  /** Whether the next generation of a run gets the unused events. */
  carriesEvents(): boolean;
  /** Whether an unread event that was sent with `begin` starts the next run. */
  startsNextRun(): boolean;
  /** How many waiting runs a concurrency limit admits. */
  freeSlots(limit: number, held: number): number;
}

export const RULES: Rules = {
  replayOrder: (turns) => turns,
  keepsEarlyEvent: () => true,
  mayHaveEffect: (starts, isRejected) => starts > (isRejected ? 1 : 0),
  nextToUndo: (steps) => steps.at(-1),
  setsWatchdog: () => true,
  isRepeatedStart: (hasRun) => hasRun,
  storesDecisionsApart: (turn, saved) => turn < saved,
  takesBackEvent: () => true,
  carriesEvents: () => true,
  startsNextRun: () => true,
  freeSlots: (limit, held) => limit - held,
};
