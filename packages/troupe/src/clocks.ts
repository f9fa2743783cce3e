/** Clocks that order what happened, and ids made of time. */

export * from '@troupe/clocks';
export {
  type IdTime,
  MACHINE_ID_DEFAULTS,
  type MachineIdOptions,
  MachineIds,
  SnowflakeIds,
  type SnowflakeIdsOptions,
} from '@troupe/services/ids';
