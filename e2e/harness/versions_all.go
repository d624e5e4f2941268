//go:build release

package harness

// testsAllReleases is set by the build tag of make test-release.
const testsAllReleases = true
