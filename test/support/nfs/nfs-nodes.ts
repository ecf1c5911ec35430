import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import type { NfsNodes } from "../../../server/netboot/nfs/clients.ts";

/** An inventory for the NFS server that a test can change. */
export class FakeNodes implements NfsNodes {
  readonly #running: boolean;
  #addresses: readonly Ipv4[] = [];

  constructor(running = false) {
    this.#running = running;
  }

  set(addresses: readonly string[]): void {
    this.#addresses = addresses as readonly Ipv4[];
  }

  inputs = (): unknown[] => [this.#addresses];
  addresses = (): readonly Ipv4[] => this.#addresses;
  count = (): number => this.#addresses.length;
  anyRunning = (): boolean => this.#running;
}
