/** The faults that a test causes itself, through `ClientWorld`. Like all others, they end with the fault phase. */
import type { CoreShape } from '@troupe/protocol';
import { simError } from '../errors.ts';
import type { CoreNode } from './core-node.ts';
import type { FaultInjector } from './fault-injector.ts';
import type { Links } from './links.ts';
import type { World } from './world.ts';

export class ScriptedFaults<S extends CoreShape> {
  readonly #world: World;
  readonly #nodes: readonly CoreNode<S>[];
  readonly #links: Links;
  readonly #injector: FaultInjector<S>;
  #reconnect: (() => void) | undefined;

  constructor(world: World, nodes: readonly CoreNode<S>[], links: Links, injector: FaultInjector<S>) {
    this.#world = world;
    this.#nodes = nodes;
    this.#links = links;
    this.#injector = injector;
  }

  partition(groups: readonly (readonly CoreNode<S>[])[]): void {
    this.#mustAllow('partition');
    const listed = groups.flat();
    if (new Set(listed).size < listed.length)
      throw simError('TROUPE_SIM_DEFINITION', 'world.partition() got a node twice. List each node in one group.');
    const all = [...groups, this.#nodes.filter((node) => !listed.includes(node))].filter(({ length }) => length > 0);
    this.#reconnect?.();
    this.#reconnect = this.#links.separate(all.map((group) => group.map(({ index }) => index)));
    this.#injector.count('partition');
    this.#show(`partition: ${all.map((group) => group.map(({ id }) => id).join(' ')).join(' | ')}`);
  }

  heal(): void {
    if (this.#reconnect === undefined) return;
    this.#reconnect();
    this.#reconnect = undefined;
    this.#show('heal');
  }

  crash(node: CoreNode<S>): void {
    this.#mustAllow('crash');
    this.#injector.crash(node);
  }

  restart(node: CoreNode<S>): void {
    this.#injector.restart(node);
  }

  #mustAllow(fault: string): void {
    if (!this.#injector.isOver) return;
    throw simError(
      'TROUPE_SIM_DEFINITION',
      `world.${fault}() was called at tick ${this.#world.now}, after the faults had ended. Call it before world.safetyTicks, or raise safetyTicks.`,
    );
  }

  #show(text: string): void {
    this.#world.tracer?.open(this.#world.now, { node: undefined, kind: 'fault', text });
  }
}
