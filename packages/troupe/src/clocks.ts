/** Logical and hybrid clocks, and time-based ids. */

export * from '@troupe/clocks';
export {
  type IdTime,
  MACHINE_ID_DEFAULTS,
  type MachineIdOptions,
  MachineIds,
  SnowflakeIds,
  type SnowflakeIdsOptions,
} from '@troupe/ids';
