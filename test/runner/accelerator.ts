/** These files only wait until their nodes are up, so a fast boot cannot make them miss a step. */
const waitForUp = [
  "build-tools.full",
  "file-server.full",
  "images.full",
  "proxy.full",
  "one-core/container-base.full",
  "one-core/distributions.full",
  "one-core/foreign-image.full",
  "one-core/local-mirror.full",
  "one-core/npm-lab.full",
  "one-core/one-node",
  "one-core/ordinary-linux.full",
  "one-core/released-images.full",
  "one-core/software.full",
];

/** The long scenarios of these files act during a boot, but their other tests do not. */
const withLongScenarios = ["busybox", "rack"];

const pathOf = (name: string): string => `test/boot/${name}.test.ts`;

export const kvmFiles = [...waitForUp, ...withLongScenarios].map(pathOf);

/**
 * Returns the accelerator for the labs of a test file; `auto` selects KVM where it works. The files that are not listed here are
 * emulated, because they act while firmware starts or an array rebuilds, or depend on the emulated CPU.
 */
export function acceleratorFor(file: string, long: boolean): "auto" | "tcg" {
  return (long ? waitForUp.map(pathOf) : kvmFiles).includes(file) ? "auto" : "tcg";
}
