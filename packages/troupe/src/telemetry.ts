export * from '@troupe/telemetry';
