export * from '@troupe/lock/service';
