package show

// Tense says whether a change is described before or after it is made.
type Tense int

const (
	// Proposed is for a dry run, and for a change that the operator has yet to confirm.
	Proposed Tense = iota
	// Applied is for a change that the EDS server has stored.
	Applied
)

// choose returns the wording for the tense.
func (t Tense) choose(proposed, applied string) string {
	if t == Applied {
		return applied
	}
	return proposed
}

// columns returns the titles of the columns for the old and the new value.
func (t Tense) columns() (before, after string) {
	return t.choose("NOW", "BEFORE"), t.choose("THEN", "AFTER")
}
