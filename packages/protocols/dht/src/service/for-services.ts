/** The value encoding, option checks and errors that the cache shares with the DHT. */
export { dhtError } from './errors.ts';
export { storeSettings } from './options.ts';
export { decodeValue, encodeValue } from './values.ts';
