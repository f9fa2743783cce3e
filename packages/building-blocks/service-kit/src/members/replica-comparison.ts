/** The result of comparing the replicas of one group. */
export interface ReplicaComparison {
  /** The name of the group. */
  readonly group: string;
  /** The log index at which the states were compared, or null if fewer than two members could be compared. */
  readonly index: number | null;
  /** The members whose state equals that of most compared members. */
  readonly matching: readonly string[];
  /** The members with another state. If no state has a majority, these are all compared members. */
  readonly differing: readonly string[];
  /** The reason for each member that was not compared, such as being down or running another version. */
  readonly skipped: Readonly<Record<string, string>>;
}
