/** The recent figures of every node. The page collects them, so the server keeps and polls nothing. */

import type { NodeSample, Overview } from '../src/answers.ts';

export type Metric = 'rate' | 'cpu' | 'heap' | 'depth' | 'restarts';
export type Figures = { readonly [M in Metric]: number | undefined };

export const WINDOW_SECONDS = 60;
/** How long the page remembers a process that has left, in milliseconds. */
const PROCESS_RETENTION = 600_000;

export const nodeLabel = ({ cluster }: Overview, process: string, node: string): string =>
  cluster === null ? node : `${process}/${node}`;

export class History {
  /** `at` is in seconds since the Unix epoch. */
  points: readonly { readonly at: number; readonly nodes: ReadonlyMap<string, Figures> }[] = [];
  /** When each process was last listed, in milliseconds since the Unix epoch. */
  readonly lastSeen = new Map<string, number>();
  #previous = new Map<string, NodeSample & { readonly at: number }>();

  add(overview: Overview): void {
    for (const { name } of overview.processes) this.lastSeen.set(name, Date.now());
    for (const [name, at] of this.lastSeen) if (at < Date.now() - PROCESS_RETENTION) this.lastSeen.delete(name);
    const samples = overview.processes.flatMap(({ name, overview: { at = 0, nodes = [] } = {} }) =>
      nodes.map((node) => [nodeLabel(overview, name, node.name), { ...node, at }] as const),
    );
    const nodes = new Map(
      samples.map(([label, now]): [string, Figures] => {
        const before = this.#previous.get(label);
        // A total that has decreased belongs to a restarted thread or process.
        const perSecond = (field: 'messages' | 'cpu'): number | undefined => {
          const change = (now[field] ?? Number.NaN) - (before?.[field] ?? Number.NaN);
          return before && change >= 0 && now.at > before.at ? (1_000 * change) / (now.at - before.at) : undefined;
        };
        const cpu = perSecond('cpu');
        const restarts = before && Math.max(0, now.restarts + now.crashes - before.restarts - before.crashes);
        return [
          label,
          { rate: perSecond('messages'), cpu: cpu && cpu / 10, heap: now.heap, depth: now.depth, restarts },
        ];
      }),
    );
    this.#previous = new Map(samples);
    const at = Date.now() / 1_000;
    this.points = [
      ...this.points.filter((point) => point.at > at - WINDOW_SECONDS - 5 && point.at < at),
      { at, nodes },
    ];
  }
}
