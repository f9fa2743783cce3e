export { hasNatsServer, type NatsBroker, type NatsBrokerOptions, type NatsServer, startNats } from './broker.ts';
export { freePorts } from './free-ports.ts';
export { type LoopbackProxy, startProxy } from './proxy.ts';
