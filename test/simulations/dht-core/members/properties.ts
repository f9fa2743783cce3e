export const PROPERTIES = {
  store: 'the hashes of a store match its entries, and tell versions apart',
  scans: 'pages list every key once, within their limits',
  input: 'malformed and foreign input changes nothing',
  convergence: 'without faults, every request is answered, replicas converge, and no hint or tombstone remains',
  history: 'acknowledged writes survive, and replaced values do not return',
} as const;
