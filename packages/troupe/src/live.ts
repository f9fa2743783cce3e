export { LiveView, type LiveViewOptions, type Metered } from '@troupe/cli/live';
