/** A module that never finishes loading. */

export const defined = true;
await new Promise(() => {});
