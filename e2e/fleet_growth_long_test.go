//go:build long

package e2e

// oldestEnvoy is the oldest version that README.md names.
const oldestEnvoy = "1.36.2"
