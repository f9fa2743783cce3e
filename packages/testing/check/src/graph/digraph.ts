/**
 * A directed multigraph over numbered nodes. It uses flat arrays because histories have hundreds of thousands of edges.
 *
 * Each edge has a kind, which is a single bit, so a search can select kinds with a mask.
 */

const INITIAL_EDGES = 1024;

/** Integers stored per edge while building: source, target, kind, label and place. */
const WORDS = 5;

export interface Digraph {
  readonly nodes: number;
  readonly edges: number;
  /** The outgoing edges of node `n` are numbered from `offsets[n]` up to `offsets[n + 1]`. */
  readonly offsets: Int32Array;
  readonly sources: Int32Array;
  readonly targets: Int32Array;
  readonly kinds: Int32Array;
  /** `labels` and `places` hold two caller-defined integers per edge. */
  readonly labels: Int32Array;
  readonly places: Int32Array;
}

export class DigraphBuilder {
  readonly nodes: number;
  #words = new Int32Array(INITIAL_EDGES * WORDS);
  #used = 0;

  constructor(nodes: number) {
    this.nodes = nodes;
  }

  /** Adds an edge. Self-loops are ignored. */
  add(from: number, to: number, kind: number, label = -1, place = -1): void {
    if (from === to) return;
    if (this.#used === this.#words.length) {
      const grown = new Int32Array(this.#words.length * 2);
      grown.set(this.#words);
      this.#words = grown;
    }
    const words = this.#words;
    let at = this.#used;
    words[at++] = from;
    words[at++] = to;
    words[at++] = kind;
    words[at++] = label;
    words[at++] = place;
    this.#used = at;
  }

  /** Groups the edges by source with a counting sort. */
  build(): Digraph {
    const { nodes } = this;
    const words = this.#words;
    const edges = this.#used / WORDS;
    const offsets = new Int32Array(nodes + 1);
    for (let at = 0; at < this.#used; at += WORDS) offsets[words[at]! + 1]!++;
    for (let node = 0; node < nodes; node++) offsets[node + 1]! += offsets[node]!;
    const next = offsets.slice(0, nodes);
    const sources = new Int32Array(edges);
    const targets = new Int32Array(edges);
    const kinds = new Int32Array(edges);
    const labels = new Int32Array(edges);
    const places = new Int32Array(edges);
    for (let at = 0; at < this.#used; at += WORDS) {
      const edge = next[words[at]!]!++;
      sources[edge] = words[at]!;
      targets[edge] = words[at + 1]!;
      kinds[edge] = words[at + 2]!;
      labels[edge] = words[at + 3]!;
      places[edge] = words[at + 4]!;
    }
    return { nodes, edges, offsets, sources, targets, kinds, labels, places };
  }
}
