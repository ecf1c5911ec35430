/** Sets and reads the system boot options of IPMI 2.0 (section 28.12, table 28-14). */
import type { AppError } from "../../../base/lib/errors.ts";
import type { PowerTarget } from "../../../state/model/power.ts";
import { isFailure, refused, wrongBootMode } from "../failures.ts";
import type { Ipmitool } from "./ipmitool.ts";

type Firmware = PowerTarget["firmware"];

const validBit = 0x80;
const persistentBit = 0x40;
const efiBit = 0x20;
const deviceMask = 0x3c;
const pxeDevice = 0x04;

const setOption = ["raw", "0x00", "0x08"];
const getOption = ["raw", "0x00", "0x09"];

export async function setNetworkBoot(ipmitool: Ipmitool, firmware: Firmware): Promise<void> {
  // Otherwise the BMC forgets the device unless the machine starts within 60 s. Not every BMC has this parameter.
  await unlessRefused(ipmitool.run([...setOption, "0x03", "0x08"]));
  const options = firmware === "bios" ? [] : ["options=efiboot"];
  await ipmitool.run(["chassis", "bootdev", "pxe", ...options], /Set Boot Device to pxe/);
  const error = await bootFlagsError(ipmitool, firmware);
  if (error === undefined) return;
  // Flags that are partly right must not affect a later boot.
  await unlessRefused(ipmitool.run([...setOption, "0x05", "0", "0", "0", "0", "0"]));
  throw error;
}

/** Returns how the BMC's boot flags differ from one network boot, or undefined if they do not. */
export async function bootFlagsError(ipmitool: Ipmitool, firmware: Firmware): Promise<AppError | undefined> {
  const output = await ipmitool.run([...getOption, "0x05", "0", "0"], /^(?:\s+[\da-f]{2}){4}/);
  const [, , flags = 0, device = 0] = Buffer.from(output.replaceAll(/\s/g, ""), "hex");
  const forgotten = refused("the BMC accepted the boot device, but has not kept it");
  if ((device & deviceMask) !== pxeDevice) return forgotten;
  if (flags === 0 && !(await hasValidBit(ipmitool))) return undefined;
  if ((flags & validBit) === 0) return forgotten;
  if ((flags & persistentBit) !== 0)
    return refused("the BMC would boot from the network every time instead of once");
  const isEfi = (flags & efiBit) !== 0;
  return firmware === undefined || isEfi === (firmware === "uefi") ? undefined : wrongBootMode(firmware);
}

/** A minimal BMC, such as OpenIPMI's, reports only the device. It also lacks the parameter that controls the valid bit. */
async function hasValidBit(ipmitool: Ipmitool): Promise<boolean> {
  return (await unlessRefused(ipmitool.run([...getOption, "0x03", "0", "0"]))) !== undefined;
}

function unlessRefused(request: Promise<string>): Promise<string | undefined> {
  return request.catch((error: unknown) => {
    if (isFailure(error, "refused")) return undefined;
    throw error;
  });
}
