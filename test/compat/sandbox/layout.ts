/** Paths and addresses inside the sandbox. Recordings contain them, so they must not change. */
export const root = "/run/compat";
export const configFile = `${root}/provision.yaml`;
export const socket = `${root}/run/api.sock`;
export const headAddress = "10.77.0.1";
export const httpPort = 8180;
export const relayAddress = "10.77.2.1";
