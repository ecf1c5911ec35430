import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { provisionVersion } from "../../paths.ts";
import { problemContentType } from "./problem-details.ts";
import { problemDetailsSchema } from "../../state/model/responses/errors.ts";
import { apiPrefix, type ParsedRouteKey, parseRouteKey } from "./route-key.ts";
import type { Route } from "./route.ts";

type JsonSchema = z.core.JSONSchema.BaseSchema;

/** The named schemas of the document. Converting a schema adds those that it refers to. */
type Components = Map<string, unknown>;

const description = `The admin API of a Provision head. Over TCP, every request needs a token from \`provision add-token\`.
The field \`x-role\` of an operation is the least role that may call it. Fields that end in \`Ms\` are milliseconds, and timestamps count from 1970.
Later releases can add fields to responses, and values to their enumerations.`;

/** Returns the OpenAPI 3.1 document of the versioned routes in a table. */
export function openApiDocument(routes: Readonly<Record<string, Route>>): Record<string, unknown> {
  const components: Components = new Map();
  const paths: Record<string, Record<string, unknown>> = {};
  for (const [text, route] of Object.entries(routes)) {
    const key = parseRouteKey(text);
    if (!key.isVersioned) continue;
    const path = key.path.replaceAll(/:(\w+)/g, "{$1}");
    (paths[path] ??= {})[key.method.toLowerCase()] = operation(key, route, components);
  }
  const problem = {
    description: "An error, as problem details (RFC 9457).",
    content: { [problemContentType]: { schema: convert(problemDetailsSchema, "output", components) } },
  };
  return {
    openapi: "3.1.0",
    info: {
      title: "Provision",
      version: provisionVersion,
      description,
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url: "/" }],
    security: [{ token: [] }],
    paths,
    components: {
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
      responses: { Problem: problem },
      schemas: Object.fromEntries(components),
    },
  };
}

function operation(key: ParsedRouteKey, route: Route, components: Components): object {
  const segments = key.path.slice(apiPrefix.length + 1).split("/");
  const problem = { $ref: "#/components/responses/Problem" };
  const access =
    route.localOnly === true ? "Available only on the local socket." : `Requires the role \`${route.role}\`.`;
  return {
    operationId: operationId(key.method, segments),
    tags: [segments[0]?.replace(/\.json$/, "")],
    summary: route.summary,
    description: access,
    "x-role": route.role,
    ...requestOf(key, route, components),
    responses: { 200: responseOf(route, components), "4XX": problem, "5XX": problem },
  };
}

/** `GET nodes/:name/origins` becomes `getNodesByNameOrigins`. */
function operationId(method: string, segments: readonly string[]): string {
  const words = segments.flatMap((segment) => segment.replace(":", "by-").split(/[-.]/));
  return method.toLowerCase() + words.map((word) => word.charAt(0).toUpperCase() + word.slice(1)).join("");
}

function requestOf({ path, fieldsIn }: ParsedRouteKey, route: Route, components: Components): object {
  const { properties = {}, required = [] } =
    route.request === undefined ? {} : convert(route.request, "input", components);
  const isInPath = (name: string): boolean => path.split("/").includes(`:${name}`);
  const { parameter = [], body = [] } = Object.groupBy(Object.entries(properties), ([name]) =>
    isInPath(name) || fieldsIn === "query" ? "parameter" : "body",
  );
  const parameters: object[] = parameter.map(([name, schema]) => ({
    name,
    in: isInPath(name) ? "path" : "query",
    required: required.includes(name),
    description: typeof schema === "object" ? schema.description : undefined,
    schema,
  }));
  if (route.kind === "events" && route.replay !== undefined)
    parameters.push({
      name: "Last-Event-ID",
      in: "header",
      description: "Resumes the stream after this event.",
      schema: { type: "string", pattern: String.raw`^\d+$` },
    });
  if (body.length === 0) return { parameters };
  const needed = required.filter((name) => !isInPath(name));
  const schema = {
    type: "object",
    properties: Object.fromEntries(body),
    required: needed,
    additionalProperties: false,
  };
  return {
    parameters,
    requestBody: { required: needed.length > 0, content: { "application/json": { schema } } },
  };
}

function responseOf(route: Route, components: Components): object {
  const schema = convert(route.response, "output", components);
  if (route.kind === "events")
    return {
      description: "Server-sent events. The schema describes the JSON in the `data` field of each event.",
      content: { "text/event-stream": { schema } },
    };
  const contentType = route.kind === "text" ? route.contentType : "application/json";
  return { description: "Success.", content: { [contentType]: { schema } } };
}

/** Converts a schema to JSON Schema, and moves its named parts to `components`. */
function convert(type: z.ZodType, io: "input" | "output", components: Components): JsonSchema {
  // The wrapper makes a named schema at the top a reference too.
  const converted = z.toJSONSchema(z.object({ value: type }), {
    io,
    unrepresentable: "any",
    override: ({ jsonSchema }) => {
      // Responses gain fields over time, which a generated client must tolerate.
      if (io === "output" && jsonSchema.additionalProperties === false)
        delete jsonSchema.additionalProperties;
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum;
      if (jsonSchema.minimum === Number.MIN_SAFE_INTEGER) delete jsonSchema.minimum;
      // OpenAPI would read this as "never sent in a request".
      delete jsonSchema.readOnly;
    },
  });
  const nameOf = (id: string): string => (io === "input" ? `${id}Input` : id);
  const { $defs = {}, properties } = JSON.parse(JSON.stringify(converted), (name, value: unknown) =>
    name === "$ref" && typeof value === "string"
      ? `#/components/schemas/${nameOf(value.replace("#/$defs/", ""))}`
      : value,
  ) as JsonSchema;
  for (const [id, { id: _, ...schema }] of Object.entries($defs)) {
    const name = nameOf(id);
    if (components.has(name) && !isDeepStrictEqual(components.get(name), schema))
      throw new Error(`two different schemas are named ${name}`);
    components.set(name, schema);
  }
  return properties?.["value"] as JsonSchema;
}
