export * from '@troupe/membership/service';
