/** An NVIDIA or AMD GPU in a node's hardware report (contract.ts). */
export type GpuReport = {
  vendor: "nvidia" | "amd";
  /** For example `0000:3b:00.0`. */
  pciAddress: string;
  /** The vendor and device IDs, such as `10de:20b0`. */
  pciId: string;
  /** The name from the driver or from the image's `pci.ids`, such as `NVIDIA A100-SXM4-40GB`. */
  model?: string;
  /** The kernel driver that is bound to the GPU: `nvidia`, `amdgpu`, `nouveau`, `vfio-pci`. */
  driver?: string;
  driverVersion?: string;
  /**
   * `/dev/nvidia0` or `/dev/dri/renderD128`. It is present only if jobs can use the GPU: the vendor's compute driver is bound, the file
   * exists, and the GPU responds on the PCI bus.
   */
  deviceFile?: string;
};

export type UsableGpu = GpuReport & { deviceFile: string };

/** The drivers that CUDA and ROCm need. */
export const computeDrivers = { nvidia: "nvidia", amd: "amdgpu" } as const;

/** Returns the GPUs that jobs can use. */
export function usableGpus(gpus: readonly GpuReport[] = []): UsableGpu[] {
  return gpus.filter((gpu): gpu is UsableGpu => gpu.deviceFile !== undefined);
}

/** Returns the model, or the vendor and the PCI ID if the model is unknown. */
export function gpuName({ model, vendor, pciId }: GpuReport): string {
  return model ?? `${vendor.toUpperCase()} ${pciId}`;
}
