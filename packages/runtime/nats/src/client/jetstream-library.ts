/** The parts of the JetStream client that Troupe uses. Only main nodes import this module, when they open a stream. */

export { JetStreamApiError, jetstreamManager, StorageType } from '@nats-io/jetstream';
