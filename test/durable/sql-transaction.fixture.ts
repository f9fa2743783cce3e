import pg from 'pg';
import { defineActor } from 'troupe';
import { attach } from 'troupe/queue';
import { Emails } from './shop.fixture.ts';

export const Clerk = defineActor(import.meta, 'Clerk', {
  init: () => ({ count: 0 }),
  on: {
    async enqueue(state, connectionString: string, ctx) {
      const transaction = new pg.Client(connectionString);
      await transaction.connect();
      await transaction.query('BEGIN');
      await (await attach(ctx)).enqueue(Emails, `${++state.count}`, { transaction });
      await transaction.query('COMMIT');
      await transaction.end();
    },
  },
});
