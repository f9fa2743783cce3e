/** The repair mechanisms hide each other's mistakes from clients, so each has a property of its own. */
export const PROPERTIES = {
  operations: 'an operation asks, repairs and waits for the replicas that its level requires',
  replica: 'a replica answers from what it stores',
  durability: 'every change is written, and is acknowledged as soon as it is durable',
  store: 'a member stores the merge of what it has accepted, and accounts for it exactly',
  hints: 'a hint goes to every owner, and is kept until all have it',
  sync: 'a comparison pulls and reports exactly the differences',
  purge: 'a tombstone is purged once every member has acknowledged every phase',
  ring: 'a member spreads a new ring, and is ready once it has its data',
  scans: 'pages list every key once, within their limits',
  input: 'malformed, foreign and stale input changes nothing',
  timer: 'a member wakes when it has work, and otherwise stays silent',
  convergence: 'without faults, replicas converge and no hint or tombstone remains',
  history: 'acknowledged writes survive, and replaced values do not return',
} as const;
