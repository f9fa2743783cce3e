/** Describes the plain routes in an OpenAPI document. */

import { OpenAPIGenerator } from '@orpc/openapi';
import { type AnyProcedure, os } from '@orpc/server';
import type { CallRoute, RouteTable, StreamRoute } from '../routes/route.ts';
import type { Schema } from '../routes/schema.ts';

const STRING = { type: 'string' } as const;
const json = (schema: object): object => ({ content: { 'application/json': { schema } } });

const FAILURE = {
  description: 'An error',
  ...json({
    type: 'object',
    properties: { code: STRING, kind: STRING, message: STRING, data: {}, isRetryable: { type: 'boolean' } },
    required: ['code', 'kind', 'message'],
  }),
};

export function documentOf(table: RouteTable, prefix: string): Promise<object> {
  const router: Record<string, AnyProcedure> = {};
  for (const [group, routes] of table)
    for (const [name, route] of routes) {
      const [method, path] = [route.verb === 'ask' ? 'POST' : 'GET', `/${group}/{key}/${name}`] as const;
      router[path] = os.route({ method, path, spec: operationOf(group, name, route) }).handler(() => {});
    }
  const info = { title: 'Troupe gateway', version: '1' };
  return new OpenAPIGenerator().generate(router, { info, servers: [{ url: prefix || '/' }] });
}

function operationOf(group: string, name: string, { verb, schema }: CallRoute | StreamRoute): object {
  const operationId = `${group}.${name}`;
  const input = schema && json(jsonSchemaOf(schema, operationId));
  const parameters: object[] = [{ name: 'key', in: 'path', required: true, schema: STRING }];
  if (verb !== 'stream')
    parameters.push({ name: verb === 'ask' ? 'Idempotency-Key' : 'Last-Event-ID', in: 'header', schema: STRING });
  if (verb !== 'ask' && input) parameters.push({ name: 'input', in: 'query', ...input });
  const success =
    verb === 'ask'
      ? { description: 'The reply', ...json({}) }
      : { description: 'Server-sent events', content: { 'text/event-stream': { schema: STRING } } };
  return {
    operationId,
    tags: [group],
    parameters,
    ...(verb === 'ask' && input && { requestBody: input }),
    responses: { 200: success, default: FAILURE },
  };
}

function jsonSchemaOf(schema: Schema, id: string): object {
  try {
    const converted = schema['~standard'].jsonSchema?.input({ target: 'draft-2020-12' }) ?? {};
    // Without an id, the references of a recursive schema would point to the root of the document.
    return JSON.stringify(converted).includes('"$ref"') ? { $id: `urn:troupe:${id}`, ...converted } : converted;
  } catch {
    return { description: 'This input cannot be described in JSON Schema.' };
  }
}
