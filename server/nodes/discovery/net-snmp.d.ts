// The package has no types. These describe the part that snmp.ts uses.
declare module "net-snmp" {
  export type Varbind = { oid: string; type: number; value: unknown };
  export type Session = {
    getBulk(
      oids: string[],
      nonRepeaters: number,
      maxRepetitions: number,
      callback: (error: Error | null, varbinds?: Varbind[][]) => void,
    ): void;
    dgram: NodeJS.EventEmitter;
    onMsg(bytes: Buffer): void;
    close(): void;
  };
  type Options = {
    port: number;
    timeout: number;
    retries: number;
    version: number;
    backwardsGetNexts: boolean;
    context?: string;
  };
  const snmp: {
    Version2c: number;
    Version3: number;
    SecurityLevel: Record<"authNoPriv" | "authPriv", number>;
    AuthProtocols: Record<string, number>;
    PrivProtocols: Record<string, number>;
    createSession(target: string, community: string, options: Options): Session;
    createV3Session(target: string, user: object, options: Options): Session;
    isVarbindError(varbind: Varbind): boolean;
  };
  export default snmp;
}
