export { instrument, type Telemetry, type TelemetryOptions } from './instrument.ts';
export { PROMETHEUS_CONTENT_TYPE } from './prometheus.ts';
export { type RequestContext, requestContext, withRequestContext } from './request-context.ts';
