/** Draws the headline ratios as an SVG chart, with a row per headline and a logarithmic axis around 1×. */
import { type Comparison, marked, type Ratio, SOCKETS_MARK, times } from './ratios.ts';

type Kind = 'highest' | 'lowest';
/** Maps a ratio to its x coordinate. */
type Scale = (value: number) => number;

const WIDTH = 840;
const MARGIN = 16;
const ROW_HEIGHT = 40;
/** The plot leaves space on both sides for the label of a marker at the end of the axis. */
const PLOT = { left: 320, right: 780, top: 62 };

/** The chart paints its own background, because a page's theme may differ from the reader's colour scheme. */
const STYLE = `
svg { --ground: #ffffff; --band: #f3f5f7; --ink: #1f2328; --soft: #59636e; --grid: #d9dde2; --highest: #1668b0; --lowest: #b85c00; }
@media (prefers-color-scheme: dark) {
  svg { --ground: #0d1117; --band: #171c24; --ink: #e6edf3; --soft: #9aa4b0; --grid: #343b45; --highest: #62b0f5; --lowest: #f5a451; }
}
text { font: 13px system-ui, sans-serif; fill: var(--ink); }
.soft { font-size: 12px; fill: var(--soft); }
.ground { fill: var(--ground); } .band { fill: var(--band); }
.highest { fill: var(--highest); font-weight: 600; } .lowest { fill: var(--lowest); font-weight: 600; }
text.highest, text.lowest { paint-order: stroke; stroke: var(--ground); stroke-width: 4; stroke-linejoin: round; }
.grid { stroke: var(--grid); } .parity { stroke: var(--ink); } .range { stroke: var(--soft); stroke-width: 2; }
`;

/** Returns the chart as the text of an SVG file. */
export function ratioChart(comparisons: readonly Comparison[]): string {
  const values = comparisons.flatMap(({ highest, lowest }) => [highest.value, lowest.value]);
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
    marker('highest', MARGIN + 6, 24),
    text(MARGIN + 18, 28, 'Highest', 'highest'),
    marker('lowest', MARGIN + 116, 24),
    text(MARGIN + 128, 28, 'Lowest', 'lowest'),
    text(MARGIN + 190, 28, '(among all workloads of the suite)', 'soft'),
    text(x(1) - 10, PLOT.top - 8, '← Troupe is worse', 'soft', 'end'),
    text(x(1) + 10, PLOT.top - 8, 'Troupe is better →', 'soft'),
  ];
}

/** Returns the ratios of the series 0.1, 0.3, 1, 3, 10 that lie on the axis. */
function ticks(decades: number): number[] {
  const limit = Math.ceil(decades);
  return Array.from({ length: 2 * limit + 1 }, (_, index) => 10 ** (index - limit))
    .flatMap((power) => [power, 3 * power])
    .filter((value) => Math.abs(Math.log10(value)) <= decades);
}

function row({ title, peer, highest, lowest }: Comparison, y: number, x: Scale): string[] {
  const point = (kind: Kind, ratio: Ratio): string[] => {
    const isRight = kind === 'highest';
    const at = x(ratio.value);
    return [
      marker(kind, at, y),
      text(at + (isRight ? 11 : -11), y + 4, marked(ratio), kind, isRight ? 'start' : 'end'),
    ];
  };
  return [
    text(MARGIN, y - 3, title),
    text(MARGIN, y + 13, `compared with ${peer}`, 'soft'),
    `<path class="range" d="M${x(lowest.value)} ${y}H${x(highest.value)}"/>`,
    ...point('lowest', lowest),
    ...(highest === lowest ? [] : point('highest', highest)),
  ];
}

/** The two kinds differ in shape too, for readers who cannot tell the colours apart. */
function marker(kind: Kind, x: number, y: number): string {
  return kind === 'highest'
    ? `<circle class="highest" cx="${x}" cy="${y}" r="6"/>`
    : `<path class="lowest" d="M${x} ${y - 7}l7 7-7 7-7-7z"/>`;
}

function text(x: number, y: number, content: string, style = '', anchor = 'start'): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return `<text class="${style}" x="${x}" y="${y}" text-anchor="${anchor}">${escaped}</text>`;
}
