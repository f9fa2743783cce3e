export {
  hasNatsServer,
  type LoopbackProxy,
  type NatsBroker,
  type NatsBrokerOptions,
  type NatsServer,
  startNats,
  startProxy,
} from '@troupe/nats/testing';
