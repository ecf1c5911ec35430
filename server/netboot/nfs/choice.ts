import { AppError } from "../../base/lib/errors.ts";
import { installHint } from "../../base/os/system-packages.ts";
import type { BackendName } from "./backend.ts";
import type { Explanation } from "../../state/model/explanation.ts";

/** What this machine has of each server. */
export type ServersFound = {
  kernel: {
    /** nfsd is in the kernel or can be loaded. */
    module: boolean;
    /** Of exportfs, rpc.nfsd and rpc.mountd, those that are not installed. */
    missing: readonly string[];
    /** The head runs in a network namespace of its own, where the machine's nfsd does not serve. */
    namespaced: boolean;
  };
  ganesha: {
    /** Path of ganesha.nfsd. */
    program?: string;
    /** Its version: Debian 12 has 4.3, Debian 13 has 6.5. */
    release?: number;
    /** Its VFS module, a package of its own. */
    vfs: boolean;
    /** True without /etc/mtab, which only systemd creates. Ganesha then starts, but finds no file system to export. */
    lacksMtab?: boolean;
  };
};

/** Selects the NFS server. `auto` prefers the kernel server if it is usable, and otherwise Ganesha. */
export function chooseBackend(wanted: "auto" | BackendName, found: ServersFound): BackendName {
  const kernel = kernelProblem(found.kernel);
  const ganesha = ganeshaProblem(found.ganesha);
  if (wanted !== "ganesha" && kernel === undefined) return "kernel";
  if (wanted !== "kernel" && ganesha === undefined) return "ganesha";
  const problems = [
    ...(wanted === "ganesha" || kernel === undefined ? [] : [`kernel NFS server: ${kernel.message}`]),
    ...(wanted === "kernel" || ganesha === undefined ? [] : [`NFS-Ganesha: ${ganesha.message}`]),
  ];
  const hint = wanted === "kernel" ? kernel?.hint : ganesha?.hint;
  const message = `no usable NFS server (${problems.join("; ")})`;
  throw new AppError("environment", message, hint === undefined ? {} : { hint });
}

function kernelProblem(kernel: ServersFound["kernel"]): Explanation | undefined {
  const useGanesha = 'set nfs.backend to "ganesha"';
  if (kernel.namespaced) {
    return { message: "it cannot serve the network namespace that the head runs in", hint: useGanesha };
  }
  if (!kernel.module) return { message: "this kernel has no nfsd module", hint: useGanesha };
  if (kernel.missing.length > 0) {
    return {
      message: `${kernel.missing.join(", ")} not installed`,
      hint: installHint("nfs-kernel-server"),
    };
  }
  return undefined;
}

function ganeshaProblem(ganesha: ServersFound["ganesha"]): Explanation | undefined {
  const hint = installHint("nfs-ganesha", "nfs-ganesha-vfs");
  if (ganesha.program === undefined) return { message: "ganesha.nfsd is not installed", hint };
  if (!ganesha.vfs) return { message: "its VFS module is not installed", hint };
  if (ganesha.lacksMtab === true)
    return { message: "it needs /etc/mtab, which is missing", hint: "ln -s ../proc/self/mounts /etc/mtab" };
  return undefined;
}
