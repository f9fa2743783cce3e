export {
  type CallOptions,
  type Client,
  type ClientOptions,
  type ClientRef,
  createClient,
  type FollowOptions,
  GatewayError,
} from '@troupe/web/client';
