export type { PostgresClient, PostgresConnectionOptions, PostgresPool } from './options.ts';
