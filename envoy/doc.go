// Package envoy generates the bootstrap that points an Envoy at the EDS servers, finds the Envoy binary, and runs it.
// It implements the rollcall envoy commands.
//
// Import it to generate bootstraps in your own tools, or to run an Envoy in a test.
package envoy
