import { AppError } from "../../base/lib/errors.ts";
import { errnoName, lastErrno, sharedLibc } from "../../base/net/libc.ts";

// Reads and writes extended attributes (xattr(7)), such as file capabilities and ACLs. Node has no calls for them.

/** Linux limits both a list of names and a value to this size. */
const buffer = Buffer.alloc(64 * 1024);

const terminated = (text: string): Buffer => Buffer.from(`${text}\0`);

/** Returns a file's attributes in the order of their names. */
export function attributesOf(file: string): [name: string, value: Buffer][] {
  const libc = sharedLibc();
  const read = (length: bigint): Buffer => {
    if (length >= 0) return Buffer.from(buffer.subarray(0, Number(length)));
    const reason = errnoName(lastErrno(libc));
    if (reason === "ENOTSUP") return Buffer.alloc(0);
    throw new AppError("environment", `cannot read the extended attributes of ${file}: ${reason}`);
  };
  const [place, size] = [terminated(file), BigInt(buffer.length)];
  const listed = libc.llistxattr(place, buffer, size);
  if (listed === 0n) return [];
  return read(listed)
    .toString("latin1")
    .split("\0")
    .filter((name) => name !== "")
    .toSorted()
    .map((name) => [name, read(libc.lgetxattr(place, Buffer.from(`${name}\0`, "latin1"), buffer, size))]);
}

/** Returns a text that is equal for files with equal attributes. It leaves out the SELinux label, which belongs to the head's policy. */
export function attributesText(file: string): string {
  return attributesOf(file)
    .filter(([name]) => name !== "security.selinux")
    .map(([name, value]) => `${JSON.stringify(name)}=${value.toString("hex")}`)
    .join();
}

export function setAttribute(file: string, name: string, value: Buffer): void {
  const libc = sharedLibc();
  if (libc.lsetxattr(terminated(file), terminated(name), value, BigInt(value.length), 0) === 0) return;
  throw new AppError("environment", `cannot set ${name} of ${file}: ${errnoName(lastErrno(libc))}`);
}
