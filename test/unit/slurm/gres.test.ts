import assert from "node:assert/strict";
import { test } from "node:test";
import type { GpuReport } from "../../../common/gpus.ts";
import { describesGpus, type GpuNode, gresConf, parametersWithGpus } from "../../../server/slurm/gres.ts";
import { textFile } from "../../../server/slurm/site.ts";

const unusable: GpuReport = { vendor: "nvidia", pciAddress: "0000:3b:00.0", pciId: "10de:20b0" };
const nvidia = (minor: number, model = "NVIDIA A100-SXM4-40GB"): GpuReport => ({
  ...unusable,
  model,
  deviceFile: `/dev/nvidia${minor}`,
});
const amd: GpuReport = {
  vendor: "amd",
  pciAddress: "0000:c1:00.0",
  pciId: "1002:740f",
  deviceFile: "/dev/dri/renderD128",
};

const node = (values: Partial<GpuNode>): GpuNode => ({
  name: "n1",
  parameters: [],
  reported: [],
  accepted: [],
  ...values,
});
const linesOf = (...nodes: GpuNode[]): string[] => gresConf(nodes).split("\n").slice(1, -1);

test("usable GPUs are counted by model, and equal nodes share a line", () => {
  const reported = [nvidia(10), nvidia(2), nvidia(0, "Tesla T4"), unusable];
  assert.deepEqual(parametersWithGpus(node({ reported, parameters: ["Weight=2"] })), [
    "Weight=2",
    "Gres=gpu:nvidia_a100-sxm4-40gb:2,gpu:tesla_t4:1",
  ]);
  assert.deepEqual(
    linesOf(node({ reported }), node({ name: "n2", reported }), node({ name: "n3", reported: [amd] })),
    [
      "NodeName=n[1-2] Name=gpu Type=tesla_t4 Flags=nvidia_gpu_env File=/dev/nvidia0",
      "NodeName=n[1-2] Name=gpu Type=nvidia_a100-sxm4-40gb Flags=nvidia_gpu_env File=/dev/nvidia2,/dev/nvidia10",
      "NodeName=n3 Name=gpu Type=amd_1002_740f Flags=amd_gpu_env File=/dev/dri/renderD128",
    ],
  );
});

test("a model's name cannot add to the configuration or look like a count", () => {
  const reported = [nvidia(0, '3090 "Ti":9,x #\nInclude /etc/x')];
  assert.deepEqual(parametersWithGpus(node({ reported })), ["Gres=gpu:nvidia_3090_ti_9_x_include_etc_x:1"]);
});

test("an AMD GPU beside NVIDIA's is not offered", () => {
  assert.deepEqual(parametersWithGpus(node({ reported: [amd, nvidia(0, "L4")] })), ["Gres=gpu:l4:1"]);
});

test("a GPU that has disappeared stays in the node's line, but not in gres.conf", () => {
  const damaged = node({ reported: [nvidia(0, "L4")], accepted: [nvidia(0, "L4"), nvidia(1, "L4")] });
  assert.deepEqual(parametersWithGpus(damaged), ["Gres=gpu:l4:2"]);
  assert.match(linesOf(damaged).join(), /File=\/dev\/nvidia0$/);
});

test("a node's own Gres names the type and keeps other resources, but cannot claim GPUs", () => {
  const parameters = ["Gres=gpu:a100:4,shard:8,scratch:4"];
  const withOne = node({ parameters, reported: [nvidia(0)] });
  assert.deepEqual(parametersWithGpus(withOne), ["Gres=gpu:a100:1,shard:8,scratch:4"]);
  assert.match(linesOf(withOne).join(), / Type=a100 /);
  assert.deepEqual(parametersWithGpus(node({ parameters })), ["Gres=scratch:4"]);
});

test("a site that describes its GPUs keeps its description", () => {
  const options = { enforceLimits: true };
  assert.equal(describesGpus({ conf: "", files: [] }, options), true);
  assert.equal(describesGpus({ conf: "GresTypes=gpu", files: [] }, options), false);
  assert.equal(describesGpus({ conf: "", files: [textFile("gres.conf", "")] }, options), false);
});

test("an upgrade takes no GPU from the jobs of a site that constrains devices", () => {
  const site = (text: string) => ({ conf: "", files: [textFile("cgroup.conf", text)] });
  assert.equal(describesGpus(site("ConstrainDevices=yes"), {}), false);
  assert.equal(describesGpus(site("ConstrainDevices=no"), {}), true);
  assert.equal(describesGpus(site("ConstrainDevices=yes"), { enforceLimits: true }), true);
});
