export { type MachineIdOptions, MachineIds } from './machine-ids.ts';
export { type IdTime, SnowflakeIds, type SnowflakeIdsOptions } from './snowflake-ids.ts';
