export type Method = "GET" | "POST" | "PATCH" | "DELETE";

/** Identifies a route by method and path: `GET /api/v1/nodes/:name`. */
export type RouteKey = `${Method} /api/v1/${string}` | "GET /metrics";

export type ParsedRouteKey = {
  method: Method;
  path: string;
  /** True for the REST API, and false for `/metrics`. */
  isVersioned: boolean;
  /** The part of the request that holds its fields, apart from those in the path. */
  fieldsIn: "query" | "body";
};

export const apiPrefix = "/api/v1";

export function parseRouteKey(key: string): ParsedRouteKey {
  const [method, path = ""] = key.split(" ");
  const fieldsIn = method === "GET" || method === "DELETE" ? "query" : "body";
  return { method: method as Method, path, isVersioned: path.startsWith(`${apiPrefix}/`), fieldsIn };
}
