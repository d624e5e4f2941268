// Package observed holds what other parts of the server observe, or save, on behalf of the status. Those parts fill in
// these records and package status turns them into findings, so that they need not import the status and all its inputs.
package observed
