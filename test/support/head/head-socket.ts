import { get } from "node:http";
import { json } from "node:stream/consumers";

/**
 * Reads a route of a head's admin API. Tests poll with this: starting the CLI takes a third of a second of CPU,
 * which the emulated machines need. Rejects unless the status is 200.
 */
export function readFromHead<T>(socketPath: string, path: string): Promise<T> {
  return new Promise((resolve, reject) => {
    get({ socketPath, path, agent: false }, (response) => {
      json(response).then((body) => {
        if (response.statusCode === 200) resolve(body as T);
        else reject(new Error(`GET ${path}: status ${response.statusCode}: ${JSON.stringify(body)}`));
        return undefined;
      }, reject);
    }).on("error", reject);
  });
}

/** Reads the first page of a list. Events and changes come newest first. */
export async function listFromHead<Item>(socketPath: string, path: string): Promise<Item[]> {
  return (await readFromHead<{ items: Item[] }>(socketPath, path)).items;
}
