/** Draws the trace of a live system without loading the simulator's engine. */
export { liveStory } from './show/live-story.ts';
export { drawAsHtml } from './show/page.ts';
