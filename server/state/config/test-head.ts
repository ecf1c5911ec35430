import { existsSync, realpathSync, statSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { AppError, orUndefined } from "../../base/lib/errors.ts";
import { isAllowedHost, type Isolation, type TestKind, testKinds } from "../model/isolation.ts";
import { parseNfsSource } from "../model/mounts.ts";
import type { Config } from "./config.ts";
import { headName } from "./head-name.ts";
import { testClusterSchema } from "./test-keys.ts";

/** The Vagrant set-up of every release writes this file before the head first starts. No backup contains it. */
const vagrantMachineFile = "/var/lib/provision-vagrant/address";

/** Returns the line that marks the configuration of a test head. */
export function testMark(kind: TestKind): string {
  return `# provision-test-cluster: ${kind} (this line keeps the head away from production)\n`;
}

const markPattern = /^# provision-test-cluster: (\w+).*\r?\n/m;

export function withoutTestMark(text: string): string {
  return text.replace(markPattern, "");
}

/** Returns the name of the lab whose head has this configuration file, or undefined for any other file. */
export function labOfConfig(file: string): string | undefined {
  const groups = labMatch(file);
  return groups && (groups["name"] ?? "");
}

/** Returns the network namespace of the lab's head that has this configuration file, unless this process is in it already. */
export function labNamespaceToEnter(file: string): string | undefined {
  const groups = labMatch(file);
  if (groups === undefined) return undefined;
  const namespace = [groups["lab"], groups["member"] ?? []].flat().join(".");
  const isInside = orUndefined(
    () => statSync(`/run/netns/${namespace}`).ino === statSync("/proc/self/ns/net").ino,
  );
  return isInside === true ? undefined : namespace;
}

/** Returns an error if a command would contact an address of a lab from the lab's host, where it may lead to production. */
export function outsideLabError(file: string, subject: string): AppError | undefined {
  const namespace = labNamespaceToEnter(file);
  if (namespace === undefined) return undefined;
  return new AppError("conflict", `${subject} can be reached only from inside the lab`, {
    hint: `put this before the command: ip netns exec ${namespace}`,
  });
}

function labMatch(file: string): Record<string, string | undefined> | undefined {
  const pattern =
    /^\/run\/(?<lab>provision-lab(?:-(?<name>[a-z0-9-]+))?)\/(?:(?<member>pc[12])\/config\/)?provision\.yaml$/;
  // With two heads, the lab's file is a link to that of the active one.
  return (pattern.exec(orUndefined(() => realpathSync(file)) ?? "") ?? pattern.exec(file))?.groups;
}

/** Returns the configuration with its `isolation` if the head is that of a test cluster. `text` is the content of the file. */
export function withIsolation(config: Config, text: string): Config {
  const kind = testKindOf(config.file, text);
  if (kind === undefined) return config;
  const { testCluster, networks, management, networkServices, sharedSource, file } = config;
  // A file without the mark was restored or copied to the VM, so its exceptions were meant for another machine.
  const exceptions =
    kind === "vagrant" && !markPattern.test(text) ? testClusterSchema.parse({}) : testCluster;
  const isolation: Isolation = {
    ...exceptions,
    kind,
    headName: headName(config),
    labSubnets: kind === "lab" ? [networks, management ?? []].flat().map(({ subnet }) => subnet) : [],
    isOutsideLab: labNamespaceToEnter(file) !== undefined,
    ignoredKeys: [],
  };
  // The other kinds run in a network namespace that has no route outside.
  if (kind !== "vagrant") return { ...config, isolation };
  const { sharedSource: _, ...withOwnShared } = config;
  const server = parseNfsSource(sharedSource ?? "")?.host;
  const ignoresSource = server !== undefined && !isAllowedHost(isolation, server);
  const ignoredKeys = [
    ...(networkServices.nat ? ["networkServices.nat"] : []),
    ...(ignoresSource ? ["sharedSource"] : []),
    ...(isDeepStrictEqual(exceptions, testCluster)
      ? []
      : ["testCluster in a restored or copied configuration"]),
  ];
  return {
    ...(ignoresSource ? withOwnShared : config),
    networkServices: { ...networkServices, nat: false },
    isolation: { ...isolation, ignoredKeys },
  };
}

/** The place of the file and the machine count too, because a restore or a copy can replace the marked file. */
function testKindOf(file: string, text: string): TestKind | undefined {
  if (labOfConfig(file) !== undefined) return "lab";
  const marked = testKinds.find((kind) => kind !== "lab" && kind === markPattern.exec(text)?.[1]);
  return marked ?? (existsSync(vagrantMachineFile) ? "vagrant" : undefined);
}
