import { networkInterfaces } from "node:os";

const cacheMs = 1000;

/** Returns a function that checks whether an address belongs to this machine. `configured` addresses always do. */
export function ownAddressCheck(configured: readonly string[]): (address: string) => boolean {
  let addresses = new Set<string>();
  let readAtMs = -Infinity;
  return (address) => {
    if (performance.now() - readAtMs > cacheMs) {
      const current = Object.values(networkInterfaces()).flatMap((list = []) =>
        list.map((each) => each.address),
      );
      addresses = new Set([...configured, ...current]);
      readAtMs = performance.now();
    }
    return address.startsWith("127.") || addresses.has(address);
  };
}
