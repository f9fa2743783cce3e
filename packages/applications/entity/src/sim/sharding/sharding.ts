import entity from '../entity.ts';

const simulation: typeof entity = { ...entity, name: 'entity:sharding', sometimes: {} };

/**
 * Runs the simulation of entities, which includes sharding.
 *
 * @deprecated Use `@troupe/entity/sim`.
 */
export default simulation;
