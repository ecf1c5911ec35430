import { Router, type Request } from "express";
import { readClusterAside } from "../inventory/file/read-aside.ts";
import { writeCluster } from "../inventory/file/write-cluster.ts";
import type { Described } from "../inventory/former.ts";
import type { Author, HistoryStore } from "../store/history-store.ts";
import type { Inventory } from "../inventory/inventory.ts";
import { AppError } from "../lib/errors.ts";
import { applySchema, planSchema, rollbackSchema } from "./api-schemas.ts";
import { checked } from "../http/checked.ts";

/** The whole inventory at once, and its past. */
export function clusterRoutes({
  inventory,
  history,
}: {
  inventory: Inventory;
  history: HistoryStore;
}): Router {
  const router = Router();
  router.get("/cluster", async (request, response) => {
    const secrets = request.query["secrets"] === "1";
    response.json({ text: writeCluster(await inventory.describe(), { secrets }) });
  });
  router.post("/cluster/plan", async (request, response) => {
    response.json(await inventory.plan(described(checked(planSchema, request.body))));
  });
  router.post("/cluster/apply", async (request, response) => {
    const { text, file, ...options } = checked(applySchema, request.body);
    response.json(await inventory.apply(described({ text, file }), options, authorOf(request)));
  });
  router.post("/rollback", async (request, response) => {
    response.json(await inventory.rollback(checked(rollbackSchema, request.body), authorOf(request)));
  });
  router.get("/history", async (request, response) => {
    const limit = Number(request.query["limit"] ?? 100);
    if (!Number.isInteger(limit) || limit < 1 || limit > 100_000)
      throw new AppError("invalid", "limit is 1 to 100000");
    response.json({ changes: await history.list(limit) });
  });
  return router;
}

function described({ text, file }: { text: string; file: string }): Described {
  return { text, read: () => readClusterAside(text, file) };
}

/** Who changes the inventory: what the command says of itself. The socket is open to root and one group only. */
export function authorOf(request: Request): Author {
  const header = (name: string): string => {
    const value = request.get(name) ?? "";
    return /^[ -~]{1,100}$/.test(value) ? value : "unknown";
  };
  return { user: header("x-provision-user"), command: header("x-provision-command") };
}
