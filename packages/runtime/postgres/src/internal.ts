export { Connections, type PooledConnection } from './connections.ts';
export { checkConnectionOptions, isPool, mustBeTableName } from './options.ts';
export { createOnce, DURABLY, quoted, sqlStateOf } from './sql.ts';
export { byteaArray, queryOn } from './values.ts';
