import pLimit from "p-limit";
import { AppError } from "../../base/lib/errors.ts";
import { nodeNamed } from "../../state/model/node-lookup.ts";
import type { ChangeResponse } from "../../state/model/responses/changes.ts";
import type { WipeOrders } from "../../state/store/wipe-orders.ts";
import { diskNames, type FormerDisks, type FormerDisksDeps, formerDisksOf } from "./former-disks.ts";

type Deps = FormerDisksDeps & { wipeOrders: WipeOrders };

type Request = { name: string; disk?: string; force?: boolean; reboot?: boolean; dryRun?: boolean };

type Reboot = (name: string, dryRun: boolean, by: string) => Promise<ChangeResponse>;

/** Gives a node the disks that this cluster has set up under another machine ID. It writes nothing to them. */
export class DiskAdoptionUseCases {
  readonly #deps: Deps;
  readonly #reboot: Reboot;
  readonly #serially = pLimit(1);

  constructor(deps: Deps, reboot: Reboot) {
    this.#deps = deps;
    this.#reboot = reboot;
  }

  /** @throws AppError, and nothing is changed */
  adopt(request: Request, by: string): Promise<ChangeResponse> {
    return this.#serially(async () => {
      const { directory, diskOwners, wipeOrders } = this.#deps;
      const { force = false, reboot = false, dryRun = false } = request;
      const node = nodeNamed(request.name, directory);
      const { name } = node;
      const { owner, disks, origin, isAdopted, conflicts } = chosen(
        await formerDisksOf(this.#deps, node),
        name,
        request.disk,
      );
      if (wipeOrders.pending(node.id) !== undefined)
        throw new AppError("conflict", `a disk wipe is pending on ${name}, and would run at its next boot`, {
          hint: `provision wipe-disks ${name} --cancel`,
        });
      if (!isAdopted && conflicts.length > 0 && !force)
        throw new AppError(
          "conflict",
          `if ${name} adopted ${diskNames(disks)}, ${conflicts.join(", and ")}`,
          {
            hint: "add --force to accept that; the data on all disks stays unchanged",
          },
        );
      // The dry run finds a node that could not boot. The reboot must not begin before the adoption is stored.
      if (reboot) await this.#reboot(name, true, by);
      if (!isAdopted && !dryRun) await diskOwners.assign(node.machineId, owner);
      const rebooted = reboot ? await this.#reboot(name, dryRun, by) : undefined;
      const warnings = [
        ...(isAdopted ? [] : conflicts),
        ...(rebooted === undefined
          ? [`${name} uses the disks from its next boot on`]
          : [...rebooted.failed.map(({ message }) => `${name} ${message}`), ...(rebooted.warnings ?? [])]),
      ];
      return {
        dryRun,
        changed: isAdopted ? [] : [name],
        unchanged: isAdopted ? [name] : [],
        failed: [],
        lines: [
          ...(isAdopted ? [] : [`${name}: adopts ${diskNames(disks)} of ${origin}`]),
          ...(rebooted?.lines ?? []),
        ],
        ...(warnings.length > 0 && { warnings }),
      };
    });
  }
}

function chosen(found: readonly FormerDisks[], node: string, disk: string | undefined): FormerDisks {
  const [first, ...others] = found.filter(
    ({ disks }) =>
      disk === undefined ||
      disks.some(({ name, serial, path }) => [name, serial, path, `/dev/${name}`].includes(disk)),
  );
  if (first === undefined)
    throw new AppError(
      "not-found",
      `${node} has reported no disk${disk === undefined ? "" : ` ${disk}`} that another node of this cluster has set up`,
      {
        hint: `provision show-node ${node} lists its disks; it must have booted with its arrays or file systems configured`,
      },
    );
  if (others.length === 0) return first;
  const choices = found.map(({ disks, origin }) => `${diskNames(disks)} of ${origin}`);
  throw new AppError("invalid", `${node} has disks of several nodes: ${choices.join("; ")}`, {
    hint: "select one of the disks with --disk",
  });
}
