export * from '../index.ts';
export type { Membership, WaitOptions } from './handle.ts';
export type { MemberOptions, Subscriber } from './member.ts';
export { type AttachOptions, attach, type StartOptions, start } from './start.ts';
