export {
  instrument,
  PROMETHEUS_CONTENT_TYPE,
  type RequestContext,
  requestContext,
  type Telemetry,
  type TelemetryOptions,
  withRequestContext,
} from '@troupe/telemetry';
