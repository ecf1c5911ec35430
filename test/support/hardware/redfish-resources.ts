/** The firmware inventory, the BIOS settings and the event log of the Redfish mock (DMTF DSP0268). */
const root = "/redfish/v1";
const system = `${root}/Systems/1`;
const manager = `${root}/Managers/1`;
const updates = `${root}/UpdateService`;
const link = (path: string) => ({ "@odata.id": path });
const entriesPerPage = 50;

export class RedfishResources {
  /** The name and the version of each component, by its ID. */
  firmware: Record<string, [name: string, version: string]> = {
    "Installed-1": ["BIOS", "2.10.2"],
    "Installed-2": ["BMC", "7.10.30"],
    "Installed-3": ["Ethernet 25G 2P - 24:6E:96:8D:4B:90", "22.5.7"],
  };
  settings: Record<string, unknown> | undefined = {
    BootMode: "Uefi",
    LogicalProc: "Enabled",
    NumaNodesPerSocket: 4,
    SerialPortAddress: "Com2",
    SetupPassword: null,
    SystemServiceTag: "7XK2Q13",
  };
  health = "OK";
  /** Dell has the log in the manager, and most others in the system. */
  logOwner: typeof system | typeof manager = system;
  /** HPE iLO 4 lists only links to the entries. */
  listsLinks = false;
  /** The time of the BMC's clock. */
  nowMs = Date.now();
  readonly #entries: object[] = [];

  static readonly manager: typeof manager = manager;

  logEvent(severity: "OK" | "Warning" | "Critical", message: string, ageSeconds: number, more = {}): void {
    const id = String(this.#entries.length + 1);
    this.#entries.push({
      "@odata.type": "#LogEntry.v1_4_0.LogEntry",
      Id: id,
      Name: `Entry ${id}`,
      EntryType: "SEL",
      Created: new Date(this.nowMs - ageSeconds * 1000).toISOString(),
      Severity: severity,
      Message: message,
      ...more,
    });
  }

  rootLinks(): object {
    return { Managers: link(`${root}/Managers`), UpdateService: link(updates) };
  }

  systemLinks(): object {
    return {
      ...(this.settings && { Bios: link(`${system}/Bios`) }),
      ...(this.logOwner === system && { LogServices: link(`${system}/LogServices`) }),
      Status: { State: "Enabled", Health: this.health },
      Links: { ManagedBy: [link(manager)] },
    };
  }

  /** Returns the body for a request such as `GET /redfish/v1/UpdateService`. */
  get(route: string): object | undefined {
    const [path = "", skipped = "0"] = route.replace(/^GET /, "").split("?$skip=");
    const log = `${this.logOwner}/LogServices/SEL`;
    const collection = (paths: readonly string[]) => ({
      Name: "Collection",
      Members: paths.map(link),
      "Members@odata.count": paths.length,
    });
    const components = Object.entries(this.firmware).map(
      ([Id, [Name, Version]]) =>
        [`${updates}/FirmwareInventory/${Id}`, { Id, Name, Version, Updateable: true }] as const,
    );
    const entries = this.#entries.map((entry, index) => [`${log}/Entries/${index + 1}`, entry] as const);
    const end = Number(skipped) + entriesPerPage;
    const all: Record<string, object | undefined> = {
      [`${root}/Managers`]: collection([manager]),
      [manager]: {
        Id: "1",
        Name: "Manager",
        ManagerType: "BMC",
        FirmwareVersion: this.firmware["Installed-2"]?.[1],
        ...(this.logOwner === manager && { LogServices: link(`${manager}/LogServices`) }),
      },
      [updates]: {
        Id: "UpdateService",
        Name: "Update Service",
        Actions: {},
        FirmwareInventory: link(`${updates}/FirmwareInventory`),
      },
      [`${updates}/FirmwareInventory`]: collection(components.map(([each]) => each)),
      ...Object.fromEntries(components),
      [`${system}/Bios`]: this.settings && { Id: "Bios", Name: "BIOS", Attributes: this.settings },
      [`${this.logOwner}/LogServices`]: collection([log]),
      [log]: {
        Id: "SEL",
        Name: "System Event Log",
        DateTime: new Date(this.nowMs).toISOString(),
        Entries: link(`${log}/Entries`),
      },
      [`${log}/Entries`]: {
        Name: "Entries",
        Members: entries
          .slice(Number(skipped), end)
          .map(([each, entry]) => ({ ...link(each), ...(!this.listsLinks && entry) })),
        "Members@odata.count": entries.length,
        ...(end < entries.length && { "Members@odata.nextLink": `${log}/Entries?$skip=${end}` }),
      },
      ...Object.fromEntries(entries),
    };
    return all[path] && { ...link(path), ...all[path] };
  }
}
