export type Method = "GET" | "POST" | "PATCH" | "DELETE";

/**
 * Identifies a route by method and path: `GET /api/v1/nodes/:name`. A key that ends in a query (`GET /api/nodes?brief=1`)
 * matches only requests with those parameters, and takes precedence over the key without it.
 */
export type RouteKey = `${Method} /api/${string}` | "GET /metrics";

export type ParsedRouteKey = {
  method: Method;
  path: string;
  fixedQuery: readonly (readonly [name: string, value: string])[];
  /** True for the documented REST API. */
  isVersioned: boolean;
  /** Where the fields of the request are, apart from those in the path. */
  fieldsIn: "query" | "body";
};

export const apiPrefix = "/api/v1";

export function parseRouteKey(key: string): ParsedRouteKey {
  const [method, path = "", query] = key.split(/[ ?]/);
  const isVersioned = path.startsWith(`${apiPrefix}/`);
  const fieldsIn = method === "GET" || (method === "DELETE" && isVersioned) ? "query" : "body";
  return {
    method: method as Method,
    path,
    fixedQuery: [...new URLSearchParams(query)],
    isVersioned,
    fieldsIn,
  };
}
