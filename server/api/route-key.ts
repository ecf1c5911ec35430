export type Method = "GET" | "POST" | "PATCH" | "DELETE";

/**
 * Identifies a route by method and path: `GET /api/why/:subject`. A key that ends in a query (`GET /api/nodes?brief=1`)
 * matches only requests with those parameters, and takes precedence over the key without it.
 */
export type RouteKey = `${Method} /api/${string}`;

export type ParsedRouteKey = {
  method: Method;
  path: string;
  fixedQuery: readonly (readonly [name: string, value: string])[];
};

export function parseRouteKey(key: string): ParsedRouteKey {
  const [method, path = "", query] = key.split(/[ ?]/);
  return { method: method as Method, path, fixedQuery: [...new URLSearchParams(query)] };
}
