/** An HTTP gateway to entities, actors, queues and workflows. It needs `@orpc/client`. */
export type { Route, Routes } from './contract.ts';
export type { HandlerRoutes } from './routes/actor.ts';
export type { EntityRoutes, EventsStart } from './routes/entity.ts';
export type { Expose } from './routes/expose.ts';
export type { QueueRoutes } from './routes/queue.ts';
export type { Access, Authorize, GatewayUser, RouteInput } from './routes/route.ts';
export type { Schema } from './routes/schema.ts';
export type { RunProgress, WorkflowRoutes } from './routes/workflow.ts';
export { createGateway, type Gateway } from './server/gateway.ts';
export type { GatewayLimits, GatewayOptions, GatewayRequest } from './server/options.ts';
