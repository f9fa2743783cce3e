import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { clock, colourOf } from './format.ts';
import { type History, type Metric, WINDOW_SECONDS } from './history.ts';
import { Swatch } from './parts.tsx';

interface ChartProps {
  readonly title: string;
  readonly metric: Metric;
  readonly labels: readonly string[];
  readonly points: History['points'];
  readonly format: (value: number) => string;
  /** The least upper end of the axis, so that a quiet system looks quiet. */
  readonly scale: number;
  readonly total: string;
}

const HEIGHT = 150;
const AXIS = { stroke: '#858b98', font: '11px system-ui, sans-serif', ticks: { show: false } };

/** A line for each node over the last minute. Pointing at it shows the values of that moment. */
export function Chart({ title, metric, labels, points, format, scale, total }: ChartProps) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [index, setIndex] = useState<number | null>(null);
  useEffect(() => {
    const parent = element.current as HTMLDivElement;
    const options: uPlot.Options = {
      width: parent.clientWidth,
      height: HEIGHT,
      padding: [10, 14, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, points: { show: false } },
      hooks: { setCursor: [({ cursor }) => setIndex(cursor.idx ?? null)] },
      scales: {
        x: { time: false, range: [-WINDOW_SECONDS, 0] },
        y: { range: (_, _min, max) => [0, Math.max(scale, 1.15 * max)] },
      },
      axes: [
        {
          ...AXIS,
          size: 28,
          gap: 8,
          grid: { show: false },
          splits: [-60, -30, 0],
          values: ['60 s ago', '30 s', 'now'],
        },
        {
          ...AXIS,
          size: 54,
          space: 34,
          grid: { stroke: '#858b9826', width: 1 },
          values: (_, ticks) => ticks.map(format),
        },
      ],
      series: [{}, ...labels.map((_, at) => ({ stroke: colourOf(at), width: 1.5, points: { show: false } }))],
    };
    const chart = (plot.current = new uPlot(options, [[], ...labels.map(() => [])], parent));
    const observer = new ResizeObserver(() => chart.setSize({ width: parent.clientWidth, height: HEIGHT }));
    observer.observe(parent);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [labels.join()]);
  useEffect(() => {
    const end = points.at(-1)?.at ?? 0;
    const lines = labels.map((label) => points.map(({ nodes }) => nodes.get(label)?.[metric] ?? null));
    plot.current?.setData([points.map(({ at }) => at - end), ...lines]);
  }, [points, labels.join()]);
  const point = index === null ? undefined : points[index];
  return (
    <figure class="card chart">
      <figcaption>
        <span>{title}</span>
        <strong>{total}</strong>
      </figcaption>
      <div ref={element} class="plot" role="img" aria-label={`${title} of each node during the last minute`} />
      {point && (
        <div class="tooltip">
          <time>{clock(1_000 * point.at)}</time>
          {labels.map((label, at) => {
            const value = point.nodes.get(label)?.[metric];
            return (
              <div key={label}>
                <Swatch colour={colourOf(at)} />
                {label} <b>{value === undefined ? '–' : format(value)}</b>
              </div>
            );
          })}
        </div>
      )}
    </figure>
  );
}
