import { type InventoryView, noChange } from "../../state/inventory/change.ts";
import { diffService, isEmptyDiff } from "../../state/inventory/diff.ts";
import type { Inventory, Plan } from "../../state/inventory/inventory.ts";
import { planServices } from "../../state/inventory/service-change.ts";
import { ErrorList } from "../../state/inventory/validate/report.ts";
import { AppError } from "../../base/lib/errors.ts";
import { clipped } from "../../base/lib/limits.ts";
import { planLines } from "../../state/model/plan-text.ts";
import type { RemoveServiceRequest, ServiceRequest } from "./requests.ts";
import type { ChangeResult, MemberChange, PlannedChange } from "../../state/model/responses/changes.ts";
import type { Directory } from "../../state/model/directory.ts";
import { nodesOfRange } from "../../state/model/node-lookup.ts";
import type { DescribedService, HttpService } from "../../state/model/http-service.ts";
import type { ServiceResponse } from "../../state/model/responses/services.ts";
import type { OverwriteCheck } from "../../state/model/operation.ts";
import type { Author } from "../../state/store/history-store.ts";
import type { Frontend } from "./frontend.ts";

type Deps = { inventory: Inventory; frontend: Frontend };

/** Lists, adds, updates and removes HTTP services. An invalid request changes nothing; error paths are fields of the request. */
export class HttpServiceUseCases {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Returns every service with the state, weight and request rate of its backends. Cheap enough to poll. */
  list(): Promise<ServiceResponse[]> {
    return this.#deps.frontend.list();
  }

  /** @throws AppError("not-found") */
  async get(name: string): Promise<ServiceResponse> {
    const service = (await this.list()).find((each) => each.name === name);
    if (service === undefined) throw notFound(name);
    return service;
  }

  add(request: ServiceRequest, author: Author): Promise<ChangeResult> {
    const { name } = request;
    return this.#change(request, author, (view) => {
      if (view.directory.service(name) !== undefined)
        throw new AppError("conflict", `the service ${name} already exists`, {
          hint: `provision set-service ${name}`,
        });
      return planSave(undefined, request, view);
    });
  }

  update(request: ServiceRequest, author: Author, refuseOverwrites?: OverwriteCheck): Promise<ChangeResult> {
    return this.#change(request, author, (view) =>
      planSave(existingService(request.name, view.directory), request, view, refuseOverwrites),
    );
  }

  async remove({ name, dryRun = false }: RemoveServiceRequest, author: Author): Promise<ChangeResult> {
    const plan = ({ directory }: InventoryView): Plan<ChangeResult> => {
      const service = existingService(name, directory);
      const response = resultOf(diffService(service, undefined), dryRun);
      return {
        change: { ...noChange, removedServices: [service] },
        reject: `cannot remove the service ${name}`,
        describe: () => ({ response, lines: response.lines, isEmpty: false }),
      };
    };
    return (await this.#deps.inventory.change(plan, { dryRun }, author)).response;
  }

  /** Stores a service, and reports it as failed if HAProxy does not serve it. */
  async #change(
    request: ServiceRequest,
    author: Author,
    planner: (view: InventoryView) => Plan<ChangeResult>,
  ): Promise<ChangeResult> {
    const { name } = request;
    const { response, number } = await this.#deps.inventory.change(planner, request, author);
    if (number === undefined) return response;
    const { problem } = (await this.list()).find((each) => each.name === name) ?? {};
    if (problem === undefined) return response;
    return {
      ...response,
      failed: [{ name, message: `saved, but ${problem}`, reason: { code: "not-served" } }],
    };
  }
}

function planSave(
  before: HttpService | undefined,
  { dryRun = false, ...fields }: ServiceRequest,
  { directory }: InventoryView,
  refuseOverwrites?: OverwriteCheck,
): Plan<ChangeResult> {
  const errors = new ErrorList();
  const services = planServices(
    { services: [edited(before, fields)], merge: true },
    { stored: directory, proposed: directory },
    errors.report,
  );
  const { savedServices } = services;
  return {
    change: { ...noChange, ...services },
    errors: errors.list(),
    reject: (found) => {
      const byField = new ErrorList();
      for (const { path, message } of found) byField.report(path.slice(2), message);
      byField.throwIfAny(
        `cannot ${before === undefined ? "add" : "set"} the service ${clipped(fields.name, 63)}`,
      );
    },
    describe: ({ outcomes: { members }, warnings }) => {
      refuseOverwrites?.("service", savedServices);
      // A cluster file may have a range with two readings, but a newly typed one is refused here.
      if (typeof fields.nodes === "string" && fields.nodes !== before?.nodes)
        nodesOfRange(fields.nodes, directory);
      const result = resultOf(diffService(before, savedServices[0]?.after ?? before), dryRun, members);
      const response = warnings.length === 0 ? result : { ...result, warnings };
      return { response, lines: result.lines, isEmpty: savedServices.length === 0 };
    },
  };
}

/** Applies a request. Removing the certificate also removes its key. */
function edited(before: HttpService | undefined, fields: Omit<ServiceRequest, "dryRun">): DescribedService {
  const all = { ...before, ...(fields.certificate === null ? { key: null } : {}), ...fields };
  // An explicit undefined overrides the stored value in a merge.
  const entries = Object.entries(all).map(([field, value]) => [field, value ?? undefined]);
  return Object.fromEntries(entries) as DescribedService;
}

function resultOf(diff: PlannedChange, dryRun: boolean, members: readonly MemberChange[] = []): ChangeResult {
  if (isEmptyDiff(diff))
    return { dryRun, changed: [], unchanged: [diff.name], failed: [], lines: [], changes: [] };
  const lines = planLines({ services: [diff], members });
  const result = { dryRun, changed: [diff.name], unchanged: [], failed: [], lines, changes: [diff] };
  return members.length === 0 ? result : { ...result, members };
}

function existingService(name: string, directory: Directory): HttpService {
  const service = directory.service(name);
  if (service === undefined) throw notFound(name);
  return service;
}

function notFound(name: string): AppError {
  return new AppError("not-found", `there is no service ${clipped(name, 63)}`, {
    hint: "provision list-services",
  });
}
