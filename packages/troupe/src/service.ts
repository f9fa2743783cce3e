/** Runs your own protocol core as a service: on threads or across processes, in memory or on disk. */

export {
  type ClientOwner,
  type CoreHandle,
  type CoreRequestOptions,
  defineService,
  type IndicationListener,
  type MemberStatus,
  type RequestOptions,
  type Service,
  type ServiceAttachOptions,
  type ServiceSettings,
  type ServiceStartOptions,
  type StorageOption,
  type Subscription,
} from '@troupe/service-kit';
