//go:build release

package harness

// testsEverything is set by the build tag of make test-release.
const testsEverything = true
