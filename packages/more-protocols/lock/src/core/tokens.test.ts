import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type LockServer, serverBackend } from './server.ts';
import { lockTable } from './table.ts';
import { TokenFloor } from './tokens.ts';

const event = fc.record({
  losesData: fc.boolean(),
  /** The index of a running client. Beyond them, a new one opens. */
  client: fc.nat(3),
  delay: fc.constantFrom(1, 1_000, 3_600_000),
});

it('keeps tokens increasing through any series of losses, for new and for running clients', async () => {
  const property = fc.property(fc.array(event, { maxLength: 12 }), (events) => {
    let [table, time, highest] = [lockTable.create(), Date.UTC(2030, 0), 0];
    const server: LockServer = {
      execute: (command, done) => done(lockTable.apply(table, command, { index: 1, time } as never)),
    };
    const clients: TokenFloor[] = [];
    for (const [index, { losesData, client, delay }] of events.entries()) {
      time += delay;
      if (losesData) table = lockTable.create();
      const tokens = clients[client] ?? new TokenFloor(0, () => time);
      clients[client] = tokens;
      const claim = { key: `${index}`, id: 'c', ttl: 1, details: '', waits: false };
      serverBackend(server, tokens)
        .open(claim, () => {})
        .acquire((result) => {
          expect(result.kind === 'granted' && result.token).toBeGreaterThan(highest);
          highest = (result as { token: number }).token;
        });
    }
  });
  await fc.assert(property);
});
