/**
 * The entity runtime has three namespaces: the application's own entities, and the two services that are built on
 * entities. A service with its store and shards serves one of them, or all three. The name of a type tells its namespace,
 * and each namespace has a router, so a ref or a stored message finds its service without a lookup.
 */

import type { BareKernel, Channel } from '@troupe/actors/host';

/** The index of a namespace is part of the stored format. */
export const NAMESPACES = ['entity', 'workflow', 'queue'] as const;

/** The services that run on entities. `entity` is the namespace of the application's own definitions. */
export type Namespace = (typeof NAMESPACES)[number];

/** The owner of a store and its shards. `durable` serves all namespaces. */
export type ServiceKind = Namespace | 'durable';

/** Returns the namespaces that a service serves. Its hosts and its coordinator are parts of the first. */
export const namespacesOf = (kind: ServiceKind): readonly [Namespace, ...Namespace[]] =>
  kind === 'durable' ? NAMESPACES : [kind];

/** The default name of each service. */
export const DEFAULT_NAMES: Readonly<Record<ServiceKind, string>> = {
  durable: 'durable',
  entity: 'entities',
  workflow: 'workflows',
  queue: 'queues',
};

/** Returns the name under which a service serves a namespace. The parts of a `durable` service have their default names. */
export const nameIn = (
  namespace: Namespace,
  { kind, name }: { readonly kind: ServiceKind; readonly name: string },
): string => (kind === namespace ? name : DEFAULT_NAMES[namespace]);

/** Prefixes the name of a type or of a control message. The names of the application's types have no colon. */
export const qualified = (namespace: Namespace, name: string): string =>
  namespace === 'entity' ? name : `${namespace}:${name}`;

/** @param type The name of a type, or an entity's `type/key`. */
export const namespaceOf = (type: string): Namespace =>
  type.startsWith('workflow:') ? 'workflow' : type.startsWith('queue:') ? 'queue' : 'entity';

type Part<T> = new (kernel: BareKernel, namespace: Namespace) => T;

class Parts {
  readonly instances = new Map<Part<object>, Partial<Record<Namespace, object>>>();
}

/** Like `kernel.use`, with one instance for each namespace. */
export function partOf<T extends object>(kernel: BareKernel, part: Part<T>, namespace: Namespace): T {
  const { instances } = kernel.use(Parts);
  const known = instances.get(part)?.[namespace];
  if (known !== undefined) return known as T;
  const instance = new part(kernel, namespace);
  instances.set(part, { ...instances.get(part), [namespace]: instance });
  kernel.events.listen(instance);
  return instance;
}

type Message = { readonly op: string };

/** Registers the control messages of a namespace. */
export function register<M extends Message>(
  { control }: BareKernel,
  namespace: Namespace,
  specs: Parameters<typeof control.register<M>>[0],
): void {
  const entries = Object.entries(specs).map(([op, spec]) => [qualified(namespace, op), spec]);
  control.register(Object.fromEntries(entries));
}

/** Returns the means to send the requests that `register` has added on another node. */
export function channelOf<M extends Message>({ control }: BareKernel, namespace: Namespace): Pick<Channel<M>, 'call'> {
  const channel = control.channel<M>();
  if (namespace === 'entity') return channel;
  return { call: (node, message) => channel.call(node, { ...message, op: qualified(namespace, message.op) }) };
}
