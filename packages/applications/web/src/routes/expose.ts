import { type Definition, mustBeObject, optionInvalid, type System } from '@troupe/actors';
import type { EntityDefinition } from '@troupe/entity';
import type { QueueDefinition, Queues } from '@troupe/queue';
import type { Workflow, Workflows } from '@troupe/workflow';
import type { Routes } from '../contract.ts';
import { actorRoutes, type HandlerRoutes } from './actor.ts';
import { type EntityRoutes, entityRoutes } from './entity.ts';
import { type QueueRoutes, queueRoutes } from './queue.ts';
import type { Authorize, CallRoute, Guard, RouteTable, StreamRoute } from './route.ts';
import { type WorkflowRoutes, workflowRoutes } from './workflow.ts';

/** The argument of `routes`. Its methods expose nothing until `routes` returns the routes that were made with them. */
export interface Expose<User> {
  /** Makes routes to the entities of a definition. */
  entity<P, E, V>(definition: EntityDefinition<P, E, V>, authorize: Authorize<User>): EntityRoutes<User, P, E, V>;
  /** Makes routes to the named actors of a definition. The key is the actor's name. */
  actor<A extends readonly unknown[], S, P>(
    definition: Definition<A, S, P>,
    authorize: Authorize<User>,
  ): HandlerRoutes<User, P>;
  /** Makes routes to a queue. */
  queue<T>(queues: Queues, queue: QueueDefinition<T>, authorize: Authorize<User>): QueueRoutes<User, T>;
  /** Makes routes to the runs of a workflow. */
  workflow<T, Output>(
    workflows: Workflows,
    workflow: Workflow<T, Output>,
    authorize: Authorize<User>,
  ): WorkflowRoutes<User, T, Output>;
}

export const exposeOn = <User>(system: System): Expose<User> =>
  ({
    entity: withActions(entityRoutes.bind(undefined, system)),
    actor: withActions(actorRoutes.bind(undefined, system)),
    queue: withActions(queueRoutes),
    workflow: withActions(workflowRoutes.bind(undefined, system)),
  }) as never;

/** Adds the `action` to each route. A method's first argument is the name of a handler, view or event, if it takes one. */
const withActions =
  (expose: (...args: never[]) => object) =>
  (...args: never[]): object =>
    Object.fromEntries(
      Object.entries(expose(...args)).map(([method, make]) => [
        method,
        (...input: unknown[]): Guard => {
          const route: Guard = make(...input);
          return { ...route, action: JSON.stringify([route.target, method, typeof input[0] === 'string' && input[0]]) };
        },
      ]),
    );

/** The client's proxies must not look like promises, and `rpc` is part of a path. */
const NAME = /^(?!(?:then|toJSON|rpc)$)[a-zA-Z][\w-]*$/;

export function tableOf(routes: Routes): RouteTable {
  return byName('the result of routes', routes, (group, members) =>
    byName(`the group '${group}'`, members, (name, route) => {
      if (typeof (route as Partial<CallRoute> | undefined)?.authorize === 'function')
        return route as CallRoute | StreamRoute;
      throw optionInvalid(`${group}.${name}`, "a route, such as expose.entity(Room, authorize).ask('post')", route);
    }),
  );
}

function byName<T, R>(what: string, record: Record<string, T>, convert: (name: string, value: T) => R): Map<string, R> {
  mustBeObject(what, record);
  if (record instanceof Promise) throw optionInvalid(what, 'an object, not a promise', record);
  return new Map(
    Object.entries(record).map(([name, value]) => {
      if (NAME.test(name) && !(name in {})) return [name, convert(name, value)];
      throw optionInvalid(
        `each name in ${what}`,
        "an identifier other than 'rpc', 'then', 'toJSON' and Object's methods",
        name,
      );
    }),
  );
}
