export type { DurableApp } from './handle.ts';
export { type AttachOptions, attach, type StartOptions, start } from './start.ts';
