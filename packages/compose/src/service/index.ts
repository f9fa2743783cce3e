export type { MemberVersionStatus, Upgradable, UpgradeOptions, VersionStatus } from '@troupe/replication';
export * from '../index.ts';
export type { Asking, ProtocolService } from './ask.ts';
export { defineProtocol } from './define-protocol.ts';
export { defineReplicated, type Replication } from './define-replicated.ts';
