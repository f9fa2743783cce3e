/** Exports for the command line, simulations and tests. They may change in any release. */

export { encodeMembers } from '../core/membership.ts';
export { Connection } from './connection.ts';
export { cryptographyOf } from './cryptography.ts';
export { deriveKeys } from './keys.ts';
export { encodeFrames, Kind } from './links/framing.ts';
export { type Address, parseAddress, transportOf } from './links/transport.ts';
export { encodeSwitch } from './operations.ts';
export { agreedPoint, describeBackup, openAnyBackup } from './parties/agreed-restore.ts';
export { keySetOf, rosterId } from './parties/roster.ts';
export { readEntry, writeParty, writeRoster } from './parties/roster-files.ts';
export { switchDigest } from './switch-certificate.ts';
