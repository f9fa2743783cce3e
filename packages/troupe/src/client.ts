export { type Client, type ClientOptions, type ClientRef, createClient, GatewayError } from '@troupe/web/client';
