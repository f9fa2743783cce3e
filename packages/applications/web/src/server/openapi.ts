/** Describes the plain routes in an OpenAPI document. */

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

export function documentOf(table: RouteTable, prefix: string): object {
  const paths: Record<string, object> = {};
  for (const [group, routes] of table)
    for (const [name, route] of routes)
      paths[`/${group}/{key}/${name}`] = { [route.verb === 'ask' ? 'post' : 'get']: operationOf(group, name, route) };
  const info = { title: 'Troupe gateway', version: '1' };
  return structuredClone({ openapi: '3.1.1', info, servers: [{ url: prefix || '/' }], paths });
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
