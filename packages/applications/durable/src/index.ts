export type { DurableApp } from './handle.ts';
export { type DataQuery, inspect, type SavedData } from './inspect.ts';
export { type PreflightFinding, type PreflightOptions, type PreflightReport, preflight } from './preflight.ts';
export { type AttachOptions, attach, type MoveOptions, type StartOptions, start } from './start.ts';
