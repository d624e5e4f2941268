package sim

// knownViolation is a fault of the product that has been confirmed against the manual, but has not been fixed. It is
// counted in the summary, and does not fail the test. Delete its entry together with the fault.
type knownViolation struct {
	name       string
	invariants []*invariant
	// matches must be narrow, because it hides every other fault that it matches.
	matches func(*world, violation) bool
}

var knownViolations []knownViolation
