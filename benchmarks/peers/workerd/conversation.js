/** A conversation for each key as a Durable Object. The output gate holds the response until the write is synced. */
export class Conversation {
  constructor({ storage }) {
    this.sql = storage.sql;
    this.sql.exec('CREATE TABLE IF NOT EXISTS messages (id INTEGER PRIMARY KEY, text TEXT)');
    this.count = this.sql.exec('SELECT max(id) AS count FROM messages').one().count ?? 0;
  }

  async fetch(request) {
    const [, times = 1] = request.url.split('?times=');
    const text = await request.text();
    for (let time = 0; time < Number(times); time++)
      this.sql.exec('INSERT INTO messages VALUES (?, ?)', ++this.count, text);
    return new Response(String(this.count));
  }
}

export default {
  fetch: (request, env) => env.CONVERSATION.getByName(new URL(request.url).pathname).fetch(request),
};
