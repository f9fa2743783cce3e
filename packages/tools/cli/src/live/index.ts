export { LiveView, type LiveViewOptions } from './live-view.ts';
export type { Metered, NodeReading } from './node-meter.ts';
