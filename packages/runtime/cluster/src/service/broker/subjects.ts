/** The subjects and the stream of a cluster. */

/**
 * Escapes a name for use as one token of a subject, or as part of a stream name. Every byte other than a lower-case
 * letter, a digit or a dash becomes `_` and two hexadecimal digits. Distinct names stay distinct, even on a server
 * whose file system ignores case.
 */
export function escapeName(name: string): string {
  return name.replace(/[^a-z0-9-]+/g, (text) => Buffer.from(text).toString('hex').replace(/../g, '_$&'));
}

export type Subjects = ReturnType<typeof subjectsOf>;

/** Returns the names that a cluster uses in its broker. */
export function subjectsOf(cluster: string) {
  const prefix = `troupe.${escapeName(cluster)}`;
  return {
    prefix,
    stream: `troupe_${escapeName(cluster)}`,
    views: `${prefix}.views`,
    heartbeats: `${prefix}.heartbeats`,
    status: `${prefix}.status`,
    /** The prefix of the subjects for replies. */
    inbox: `${prefix}.inbox`,
    /** Heartbeats for one incarnation of a process. */
    heartbeatsFor: (incarnation: string) => `${prefix}.heartbeats.${incarnation}`,
    /** The running process with this name answers requests here. */
    name: (process: string) => `${prefix}.names.${escapeName(process)}`,
    /** Packets for one node. */
    node: (id: string) => `${prefix}.nodes.${id}`,
  };
}
