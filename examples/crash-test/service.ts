/** A service that counts deposits into one account. It imports nothing from Troupe. `MISTAKE` selects a known bug. */
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import pg from 'pg';

const { DATABASE_URL = 'postgres://app@db/app', PORT = '3000', MISTAKE } = process.env;
const ATTEMPTS = 3;

const pool = new pg.Pool({ connectionString: DATABASE_URL, connectionTimeoutMillis: 2_000, query_timeout: 2_000 });
// A broken connection fails its query too. Without these listeners, it would also end the process.
pool.on('error', () => {}).on('connect', (client) => client.on('error', () => {}));

/** Retries after any error. If the answer to COMMIT was lost, `work` has already taken effect. */
async function transaction(work: (client: pg.PoolClient) => Promise<void>, attempt = 1): Promise<void> {
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await work(client);
    await client.query('COMMIT');
    client.release();
  } catch (error) {
    // Closing the connection rolls back.
    client.release(true);
    if (attempt === ATTEMPTS) throw error;
    await sleep(100);
    await transaction(work, attempt + 1);
  }
}

async function deposit(client: pg.PoolClient, id: string): Promise<void> {
  const { rows } = await client.query(`SELECT balance FROM account ${MISTAKE === 'lost-update' ? '' : 'FOR UPDATE'}`);
  const { rowCount } = await client.query('INSERT INTO deposits VALUES ($1) ON CONFLICT DO NOTHING', [id]);
  if (rowCount === 0 && MISTAKE !== 'blind-retry') return;
  await client.query('UPDATE account SET balance = $1', [rows[0].balance + 1]);
}

express()
  .put('/deposits/:id', async (request, response) => {
    await transaction((client) => deposit(client, request.params.id));
    response.sendStatus(204);
  })
  .get('/account', async (_request, response) => {
    const { rows } = await pool.query(
      'SELECT balance, (SELECT count(*)::integer FROM deposits) AS deposits FROM account',
    );
    response.json(rows[0]);
  })
  .listen(PORT);
