export * from '@troupe/langgraph';
