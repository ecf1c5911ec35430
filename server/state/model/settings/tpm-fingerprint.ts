/** A TPM's fingerprint is the algorithm of its endorsement key, and the SHA-256 hash of that key in DER format. */
export const fingerprintPattern = /^(?:ecc|rsa):[\da-f]{64}$/;
export const fingerprintForm = "ecc: or rsa:, followed by 64 lower-case hexadecimal digits";
