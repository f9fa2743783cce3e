/**
 * What the models of entities, queues and workflows share. Time passes in rounds. Operations run at the start of a
 * round, and every timer is due in its middle, so no timer races an operation.
 */
import type { System } from '@troupe/actors';
import type { DurableApp, SavedData, StartOptions } from '@troupe/durable';
import type { EntityStore } from '@troupe/entity';
import type { TransactionalEnqueueOptions } from '@troupe/queue';

export const ROUND = 120_000;
export const HALF_ROUND: number = ROUND / 2;
export const EVERY_ROUND = '1-59/2 * * * *';

/** Returns the first middle of a round after a time. */
export const nextMiddle = (time: number): number => Math.floor((time + HALF_ROUND) / ROUND) * ROUND + HALF_ROUND;

/** The message of every error that a model asks for. */
export const REQUESTED = 'failed on request';

export type Transaction = TransactionalEnqueueOptions['transaction'];

export interface Durable {
  readonly system: System;
  readonly app: DurableApp;
  now(): number;
  /** Waits for the messages, jobs and steps that are in progress. */
  settle(): Promise<void>;
  /** Commits a SQL transaction. It is absent unless the store is PostgreSQL. */
  readonly transact: ((work: (transaction: Transaction) => Promise<unknown>) => Promise<void>) | undefined;
}

export type Operation = (durable: Durable) => Promise<unknown>;

export interface Part {
  readonly definitions: Pick<StartOptions, 'entities' | 'queues' | 'workflows'>;
  readonly expectedLogs: RegExp;
  /** The operations by label, each with its relative frequency. */
  readonly operations: Readonly<Record<string, readonly [weight: number, Operation]>>;
  /** Applies the timers of a round. */
  onRound(middle: number): void;
  onRestart?(): void;
  /** Compares the whole state with the model. */
  verify(durable: Durable): Promise<void>;
  /** Does the same with a stopped store. */
  verifySaved(data: SavedData): Promise<void>;
  /** Deletes everything, and returns the ranges of items that must then be empty. */
  clear(durable: Durable): Promise<ItemRange[]>;
}

export type ItemRange = Pick<Parameters<NonNullable<EntityStore['listItems']>>[0], 'type' | 'key' | 'start'>;
