import { checked } from "../../../netboot/http/checked.ts";
import { type ServiceRequest, serviceSchema } from "../../../state/model/change-requests.ts";
import type { Values } from "../text.ts";
import type { Action, Field } from "./action.ts";

const fields: readonly Field[] = [
  { name: "nodes", label: "Nodes", help: "The range of the backends.", example: "@web" },
  { name: "port", label: "Port on the nodes", example: "8000" },
  { name: "listen", label: "Address on the head", example: ":80" },
  { name: "check", label: "Path of the health check", help: "Optional.", example: "/health" },
  {
    name: "checkHost",
    label: "Host header of the health check",
    help: "Optional.",
    example: "shop.example.org",
  },
];

/** Returns the fields that the user has changed. An emptied health check is removed. */
function requestOf(values: Values, dryRun: boolean): ServiceRequest {
  const port = /^\d{1,9}$/.test(values("port")) ? Number(values("port")) : values("port");
  const checks = { check: values("check") || null, checkHost: values("checkHost") || null };
  const all = { nodes: values("nodes"), port, listen: values("listen"), ...checks };
  const changed = Object.entries(all).filter(([name]) => values(name) !== values(`was.${name}`));
  return checked(serviceSchema, { name: values("name"), ...Object.fromEntries(changed), dryRun });
}

export const httpServiceActions: Readonly<Record<string, Action>> = {
  "add-service": {
    route: "POST /api/v1/services",
    verb: "Add",
    subject: "",
    title: () => "Add an HTTP service",
    fields: [{ name: "name", label: "Name", example: "web" }, ...fields],
    run: (values, { useCases, author, dryRun }) => useCases.frontend.add(requestOf(values, dryRun), author),
  },
  "set-service": {
    route: "PATCH /api/v1/services/:name",
    verb: "Save",
    subject: "name",
    title: (values) => `Edit service ${values("name")}`,
    fields,
    current: async (values, { frontend }) => {
      const { nodes, port, listen, check = "", checkHost = "" } = await frontend.get(values("name"));
      return { nodes, port: String(port), listen, check, checkHost };
    },
    run: (values, { useCases, author, dryRun }) =>
      useCases.frontend.update(requestOf(values, dryRun), author),
  },
  "remove-service": {
    route: "DELETE /api/v1/services/:name",
    verb: "Remove",
    subject: "name",
    isDestructive: true,
    run: (values, { useCases, author, dryRun }) =>
      useCases.frontend.remove({ name: values("name"), dryRun }, author),
  },
};
