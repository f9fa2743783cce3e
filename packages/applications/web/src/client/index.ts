/** The client of a gateway, for browsers and Node.js. It needs `@orpc/client`. */
export { type Client, type ClientRef, createClient } from './create-client.ts';
export { GatewayError } from './gateway-error.ts';
export type { CallOptions, ClientOptions, FollowOptions } from './options.ts';
