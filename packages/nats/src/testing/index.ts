export { hasNatsServer, type NatsBroker, type NatsBrokerOptions, type NatsServer, startNats } from './broker.ts';
export { BROKER_CASES, type BrokerCase, type BrokerFixture } from './broker-cases.ts';
export { freePorts } from './free-ports.ts';
export { type LoopbackProxy, startProxy } from './proxy.ts';
