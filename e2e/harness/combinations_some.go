//go:build !release

package harness

// testsEverything is off by default, so that a new release, Envoy or transport does not multiply the time of every run.
const testsEverything = false
