/** The name of this package, for logs and errors. */
export const IDENTITY = '@troupe/langgraph';
