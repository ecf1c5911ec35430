export type CpuFeatures = { architecture: string; flags: readonly string[] };

/** x86 flags that programs can use. The others describe the kernel, virtualization or mitigations, and may differ between nodes. */
const instructionSets =
  /^(?:sse|ssse|pni|avx|amx|fma|f16c|bmi|v?aes|v?pclmul|sha|gfni|adx|abm|popcnt|movbe|movdir|rdrand|rdseed|rdtscp|rdpid|xsave|xop|cx16|lahf|fsgsbase|rtm|clflushopt|clwb|serialize|waitpkg)/;

/** Parses /proc/cpuinfo. arm64 calls the list `Features`, and lists only what programs can use. */
export function parseCpuFeatures(architecture: string, cpuinfo: string): CpuFeatures {
  const [, key, list = ""] = /^(flags|Features)\s*:(.*)$/m.exec(cpuinfo) ?? [];
  const flags: string[] = list.match(/\S+/g) ?? [];
  return {
    architecture,
    flags: key === "flags" ? flags.filter((flag) => instructionSets.test(flag)) : flags,
  };
}

/** Returns why a job cannot continue on the target. Libraries select their code at start-up, so the target needs every feature. */
export function cpuMismatch(source: CpuFeatures, target: CpuFeatures): string | undefined {
  if (source.architecture !== target.architecture)
    return `its architecture is ${target.architecture}, not ${source.architecture}`;
  const missing = source.flags.filter((flag) => !target.flags.includes(flag));
  return missing.length === 0 ? undefined : `its CPU lacks ${missing.join(", ")}`;
}
