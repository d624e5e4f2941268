//go:build !release

package harness

// testsAllReleases is off by default, so that a new release does not make every run of the tests longer.
const testsAllReleases = false
