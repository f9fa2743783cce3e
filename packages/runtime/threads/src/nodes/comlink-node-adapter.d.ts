declare module 'comlink/dist/esm/node-adapter.mjs' {
  import type { MessagePort, Worker } from 'node:worker_threads';
  import type { Endpoint } from 'comlink';

  export default function nodeEndpoint(port: MessagePort | Worker): Endpoint;
}

/** The ES module build. The package's main file is CommonJS, which takes longer to import. */
declare module 'comlink/dist/esm/comlink.mjs' {
  export * from 'comlink';
}
