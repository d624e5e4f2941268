// Package harness runs real rollcall and Envoy processes for the end-to-end tests. e2e/README.md has an example test,
// and lists the fixtures in the packages below this one.
//
// A topic's TestMain calls [Main]. Each test begins with [Parallel], or rarely with [Alone], and then creates a
// fixture:
//
//   - [New] returns a [Fleet] on loopback, which is all that most tests need.
//   - [NewPair] returns a fleet with two EDS servers.
//   - [NewSecured] returns a fleet that requires certificates and tokens.
//   - [Terminal] runs a command line as a user would type it.
//
// A fixture fails its test on an error, kills its processes when the test ends, and logs their last lines if the test
// has failed. The first word of a method's name says what to expect:
//
//	Add     Starts a process and waits until it is ready.
//	Await   Polls until a condition holds, and stops the test after Timeout.
//	Assert  Checks once, and lets the test continue if the check fails.
//
// A helper belongs here only if several topics use it.
package harness
