/**
 * Renders a space-time diagram as a self-contained HTML file or as SVG. The page's content security policy allows only
 * its own script, and no network requests.
 */
import { createHash } from 'node:crypto';
import { Geometry } from './geometry.ts';
import { layOut, type SpaceTime } from './layout.ts';
import { pageData } from './page-data.ts';
import { PAGE_SCRIPT } from './page-script.ts';
import { DIAGRAM_STYLE, PAGE_STYLE } from './page-style.ts';
import { embedJson, escapeMarkup } from './plain-text.ts';
import { type Story, shownOf } from './story.ts';
import { drawDiagram, LANE_COLOURS_COUNT } from './svg.ts';

/** Options for `drawAsHtml` and `drawAsSvg`. */
export interface PageOptions {
  /**
   * The maximum number of events to show, up to 10,000. A longer trace shows its end, or its beginning without repeats
   * if a `finally` or `eventually` property failed.
   *
   * @default 10_000
   */
  readonly eventsMax?: number;
}

export const PAGE_EVENTS_MAX = 10_000;

/**
 * Renders a trace as a self-contained interactive HTML page. Selecting an event shows its details, the node's state
 * before and after, and its causal past. A passing run with a disk opens on its messages and calls, and has a switch for
 * the other events.
 *
 * @example
 * ```ts
 * await writeFile('run.html', drawAsHtml({ title: 'lock', events: trace }));
 * ```
 */
export function drawAsHtml(story: Story, options: PageOptions = {}): string {
  const full = layOutFor(story, options);
  const brief = briefOf(story);
  const diagram = brief === undefined ? full : layOutFor(brief, options);
  const lane = story.lanes === 'actors' ? 'lane' : 'node';
  const hash = createHash('sha256').update(PAGE_SCRIPT).digest('base64');
  const policy = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${hash}'; base-uri 'none'; form-action 'none'`;
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeMarkup(story.title)}</title>
<style>${DIAGRAM_STYLE}${PAGE_STYLE}</style>
</head>
<body>
<header>
<h1>${escapeMarkup(story.title)}</h1>
<p class="counts">${countsOf(diagram, lane)}</p>
${brief === undefined ? '' : `<p class="counts"><label><input type="checkbox" id="all" autocomplete="off"> Show all ${full.moments.length} events, with disk writes and timers</label></p>`}
${verdictOf(story)}
${story.command === undefined ? '' : `<code class="command">${escapeMarkup(story.command)}</code>`}
${diagram.leftOut === 0 ? '' : `<p class="left-out">… ${diagram.leftOut} earlier events omitted.</p>`}
${diagram.leftOutAfter === 0 ? '' : `<p class="left-out">… ${diagram.leftOutAfter} later events omitted.</p>`}
${diagram.repeats === 0 ? '' : `<p class="left-out">… ${diagram.repeats} repeated events omitted.</p>`}
${diagram.arrowsLeftOut === 0 ? '' : `<p class="left-out">… ${diagram.arrowsLeftOut} earlier messages omitted.</p>`}
${diagram.idle === 0 ? '' : `<p class="left-out">… ${diagram.idle} idle ${lane}s omitted.</p>`}
${diagram.lanesLeftOut === 0 ? '' : `<p class="left-out">… ${plural(diagram.lanesLeftOut, lane)} omitted, with their messages.</p>`}
</header>
<main>
<div class="scroll">${sheetOf(diagram, story)}</div>
<aside aria-label="Selected event">
<div id="chosen" aria-live="polite"></div>
<p class="keys"><kbd>↑</kbd> <kbd>↓</kbd> events · <kbd>k</kbd> <kbd>j</kbd> on the same ${lane} · <kbd>←</kbd> to the sender · <kbd>→</kbd> to the receiver · <kbd>Home</kbd> <kbd>End</kbd> · <kbd>Esc</kbd></p>
</aside>
</main>
<script type="application/json" id="data">${embedJson(pageData(diagram))}</script>
${brief === undefined ? '' : `<template id="full">${sheetOf(full, story)}</template><script type="application/json" id="full-data">${embedJson(pageData(full))}</script>`}
<script>${PAGE_SCRIPT}</script>
</body>
</html>
`;
}

/** Renders a trace as a standalone SVG image, for documents or slides. Hovering over an event shows its text. */
export function drawAsSvg(story: Story, options: PageOptions = {}): string {
  return `${drawDiagram(layOutFor(story, options), endOf(story), story.title)}\n`;
}

function layOutFor(story: Story, { eventsMax = PAGE_EVENTS_MAX }: PageOptions): SpaceTime {
  return layOut(story.events, {
    eventsMax: Math.min(eventsMax, PAGE_EVENTS_MAX),
    unit: story.unit,
    ...shownOf(story),
  });
}

/** Leaves out the disk writes and timers that send and output nothing. Returns undefined if the page needs no switch. */
function briefOf(story: Story): Story | undefined {
  if (story.verdict !== undefined || !story.events.some(({ kind }) => kind === 'disk')) return undefined;
  const events = story.events.flatMap((event, index) => {
    const { kind, life, sent, told } = event;
    if (life !== undefined || (kind !== 'disk' && kind !== 'timeout')) return event;
    if (sent.length === 0 && told.length === 0 && index > 0) return [];
    return kind === 'disk' && sent[0] !== undefined ? { ...event, text: `send ${sent[0].text}` } : event;
  });
  return { ...story, events };
}

function sheetOf(diagram: SpaceTime, story: Story): string {
  return `<div class="sheet" style="width: ${new Geometry(diagram).width}px">
<div class="names"><span class="unit">${escapeMarkup(diagram.unit)}</span>${namesOf(diagram)}</div>
${drawDiagram(diagram, endOf(story))}
</div>`;
}

function countsOf({ lanes, moments, arrows }: SpaceTime, lane: string): string {
  const lost = arrows.filter(({ fate }) => fate === 'lost').length;
  const counts = [plural(lanes.length, lane), plural(moments.length, 'event'), plural(arrows.length, 'message')];
  return `${counts.join(' · ')}${lost === 0 ? '' : `, ${lost} lost`}`;
}

function plural(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`;
}

function verdictOf({ verdict, unit = 'tick' }: Story): string {
  if (verdict === undefined) return '';
  const { kind, property, title = property, message, at } = verdict;
  return `<p class="verdict"><b>${escapeMarkup(`✗ ${kind} “${title}”`)}</b> at ${unit} ${at}: ${escapeMarkup(message)}</p>`;
}

function endOf({ verdict }: Story): string | undefined {
  return verdict === undefined ? undefined : `✗ ${verdict.kind} “${verdict.title ?? verdict.property}”`;
}

function namesOf(diagram: SpaceTime): string {
  const at = new Geometry(diagram);
  return diagram.lanes
    .map((name, lane) => {
      const text = escapeMarkup(name);
      return `<span class="l${lane % LANE_COLOURS_COUNT}" style="left: ${at.x(lane)}px; max-width: ${at.nameWidth}px" title="${text}">${text}</span>`;
    })
    .join('');
}
