/** Draws the headline ratios as an SVG chart, with a row per workload and a logarithmic axis around 1×. */
import { type Comparison, marked, type Ratio, SOCKETS_MARK, times } from './ratios.ts';

type Kind = 'best' | 'ordinary';
/** Maps a ratio to its x coordinate. */
type Scale = (value: number) => number;

const WIDTH = 840;
const MARGIN = 16;
const ROW_HEIGHT = 40;
/** The plot leaves space on both sides for the label of a marker at the end of the axis. */
const PLOT = { left: 320, right: 780, top: 62 };

/** The chart paints its own background, because a page's theme may differ from the reader's colour scheme. */
const STYLE = `
svg { --ground: #ffffff; --band: #f3f5f7; --ink: #1f2328; --soft: #59636e; --grid: #d9dde2; --best: #1668b0; --ordinary: #b85c00; }
@media (prefers-color-scheme: dark) {
  svg { --ground: #0d1117; --band: #171c24; --ink: #e6edf3; --soft: #9aa4b0; --grid: #343b45; --best: #62b0f5; --ordinary: #f5a451; }
}
text { font: 13px system-ui, sans-serif; fill: var(--ink); }
.soft { font-size: 12px; fill: var(--soft); }
.ground { fill: var(--ground); } .band { fill: var(--band); }
.best { fill: var(--best); font-weight: 600; } .ordinary { fill: var(--ordinary); font-weight: 600; }
text.best, text.ordinary { paint-order: stroke; stroke: var(--ground); stroke-width: 4; stroke-linejoin: round; }
.grid { stroke: var(--grid); } .parity { stroke: var(--ink); } .range { stroke: var(--soft); stroke-width: 2; }
`;

/** Returns the chart as the text of an SVG file. */
export function ratioChart(comparisons: readonly Comparison[]): string {
  const values = comparisons.flatMap(({ best, ordinary }) => [best?.value ?? 1, ordinary?.value ?? 1]);
  // The axis is symmetric, so that ten times slower looks as large as ten times faster.
  const decades = Math.max(1, ...values.map((value) => Math.abs(Math.log10(value))));
  const x: Scale = (value) =>
    Math.round(PLOT.left + ((PLOT.right - PLOT.left) * (1 + Math.log10(value) / decades)) / 2);
  const topOf = (index: number) => PLOT.top + index * ROW_HEIGHT;
  const bottom = topOf(comparisons.length);
  const hasNote = comparisons.some(({ peer }) => peer.endsWith(SOCKETS_MARK));
  const height = bottom + (hasNote ? 52 : 32);
  return `${[
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img">`,
    "<title>Troupe's speed relative to its peers</title>",
    `<style>${STYLE}</style>`,
    `<rect class="ground" width="${WIDTH}" height="${height}" rx="6"/>`,
    ...comparisons.flatMap((_, index) =>
      index % 2 === 0 ? [`<rect class="band" y="${topOf(index)}" width="${WIDTH}" height="${ROW_HEIGHT}"/>`] : [],
    ),
    ...legend(x),
    ...ticks(decades).flatMap((value) => [
      `<path class="${value === 1 ? 'parity' : 'grid'}" d="M${x(value)} ${PLOT.top}V${bottom}"/>`,
      text(x(value), bottom + 18, times(value), 'soft', 'middle'),
    ]),
    ...comparisons.flatMap((comparison, index) => row(comparison, topOf(index) + ROW_HEIGHT / 2, x)),
    ...(hasNote
      ? [text(MARGIN, bottom + 40, `${SOCKETS_MARK} The peer is behind sockets, and Troupe is not.`, 'soft')]
      : []),
    '</svg>',
  ].join('\n')}\n`;
}

function legend(x: Scale): string[] {
  return [
    marker('best', MARGIN + 6, 24),
    text(MARGIN + 18, 28, 'Best case', 'best'),
    marker('ordinary', MARGIN + 116, 24),
    text(MARGIN + 128, 28, 'Ordinary case', 'ordinary'),
    text(MARGIN + 240, 28, '(async handlers, a cold start, or one request in flight)', 'soft'),
    text(x(1) - 10, PLOT.top - 8, '← Troupe is slower', 'soft', 'end'),
    text(x(1) + 10, PLOT.top - 8, 'Troupe is faster →', 'soft'),
  ];
}

/** Returns the ratios of the series 0.1, 0.3, 1, 3, 10 that lie on the axis. */
function ticks(decades: number): number[] {
  const limit = Math.ceil(decades);
  return Array.from({ length: 2 * limit + 1 }, (_, index) => 10 ** (index - limit))
    .flatMap((power) => [power, 3 * power])
    .filter((value) => Math.abs(Math.log10(value)) <= decades);
}

function row({ title, peer, best, ordinary }: Comparison, y: number, x: Scale): string[] {
  const point = (kind: Kind, ratio: Ratio | undefined, other: Ratio | undefined): string[] => {
    if (ratio === undefined) return [];
    // A label points away from the other marker, or from 1× if there is none.
    const opposite = other?.value ?? 1;
    const isRight = ratio.value === opposite ? kind === 'best' : ratio.value > opposite;
    const at = x(ratio.value);
    return [
      marker(kind, at, y),
      text(at + (isRight ? 11 : -11), y + 4, marked(ratio), kind, isRight ? 'start' : 'end'),
    ];
  };
  return [
    text(MARGIN, y - 3, title),
    text(MARGIN, y + 13, `compared with ${peer}`, 'soft'),
    ...(best && ordinary ? [`<path class="range" d="M${x(best.value)} ${y}H${x(ordinary.value)}"/>`] : []),
    ...point('best', best, ordinary),
    ...point('ordinary', ordinary, best),
  ];
}

/** The two kinds differ in shape too, for readers who cannot tell the colours apart. */
function marker(kind: Kind, x: number, y: number): string {
  return kind === 'best'
    ? `<circle class="best" cx="${x}" cy="${y}" r="6"/>`
    : `<path class="ordinary" d="M${x} ${y - 7}l7 7-7 7-7-7z"/>`;
}

function text(x: number, y: number, content: string, style = '', anchor = 'start'): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return `<text class="${style}" x="${x}" y="${y}" text-anchor="${anchor}">${escaped}</text>`;
}
