/** The steps that the recorder runs against a release. Tests replay the recordings, not these lists. */
import { setupSuite, type Step } from "../fixtures.ts";
import { commands } from "./commands.ts";
import { socket } from "./socket.ts";
import { tools } from "./tools.ts";
import { inventoryByCli, inventoryBySocket } from "./inventory.ts";
import { setup } from "./setup.ts";
import { storedState } from "./stored-state.ts";

export const suites: Record<string, Step[]> = {
  [setupSuite]: setup,
  "stored-state": storedState,
  "inventory-cli": inventoryByCli,
  "inventory-socket": inventoryBySocket,
  commands,
  socket,
  tools,
};
