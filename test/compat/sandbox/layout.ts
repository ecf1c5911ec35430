/** Paths and addresses inside the sandbox. Recordings contain them, so they must not change. */
export const root = "/run/compat";
export const configFile = `${root}/provision.yaml`;
export const socket = `${root}/run/api.sock`;
export const headAddress = "10.77.0.1";
export const httpPort = 8180;
export const apiPort = 8471;
export const logPort = 8515;
export const backendPort = 8000;
export const bmcAddress = "10.77.0.2";
export const secondBmcAddress = "10.77.0.3";
export const bmcPort = 8443;
/** The checkout is mounted here, because `provision install` stores its path. */
export const checkout = "/run/checkout";
/** The files in this directory are mounted over those of the same name in /etc. */
export const etc = "/run/etc";
export const relayAddress = "10.77.2.1";
export const managementAddress = "10.78.0.1";
