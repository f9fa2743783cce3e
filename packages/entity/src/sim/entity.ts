/**
 * Simulates durable entities with the runtime that ships. Nodes crash, pause, join and leave, entities are passivated,
 * and the store is slow or fails, sometimes after it has committed.
 */
import type { ActorSimulation } from '@troupe/sim';
import { type EntityObserved, entitySimulation } from './scenario.ts';

const simulation: ActorSimulation<EntityObserved> = entitySimulation();

/** The simulation of entities that `troupe sim entity` runs. */
export default simulation;
