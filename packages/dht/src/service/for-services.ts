/** What a service that is built on the DHT, such as the cache, needs beyond the public API. */
export { type Connection, connectionTo } from './connection.ts';
export { dhtError, notRunning } from './errors.ts';
export { listKeys, scanMembers } from './inspect.ts';
export { retryWhileFull } from './member-refs.ts';
export { mustBePositive, type StartOptions, storeSettings } from './options.ts';
export { start } from './store.ts';
export { decodeValue, encodeValue } from './values.ts';
