/** A counter for each key as a Durable Object. The output gate holds the response until the write is synced. */
export class Counter {
  constructor({ storage }) {
    this.kv = storage.kv;
    this.count = this.kv.get('count') ?? 0;
  }

  fetch() {
    this.kv.put('count', ++this.count);
    return new Response(String(this.count));
  }
}

export default {
  fetch: (request, env) => env.COUNTER.getByName(new URL(request.url).pathname).fetch(request),
};
