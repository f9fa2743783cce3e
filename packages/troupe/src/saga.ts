export * from '@troupe/saga/service';
