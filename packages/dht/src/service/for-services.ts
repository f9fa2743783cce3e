/** What a service that is built on the DHT, such as the cache, needs beyond `@troupe/dht/service`. */
export { type Connection, connectionTo } from './connection.ts';
export { dhtError, notRunning } from './errors.ts';
export { type Call, HandleCalls } from './handle-calls.ts';
export { retryWhileFull } from './member-refs.ts';
export { storeSettings } from './options.ts';
export { listKeys, scanMembers } from './scan.ts';
export { decodeValue, encodeValue } from './values.ts';
