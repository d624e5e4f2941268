package advice

import "regexp"

// clausePart matches the separator of clauses, and the spans within which a semicolon separates none.
var clausePart = regexp.MustCompile("`[^`]*`" + `|\([^()]*\)|; `)

// SplitClauses splits the text of a finding at its semicolons. It returns at least one clause.
func SplitClauses(text string) (clauses []string) {
	start := 0
	for _, at := range clausePart.FindAllStringIndex(text, -1) {
		if text[at[0]] == ';' {
			clauses = append(clauses, text[start:at[0]])
			start = at[1]
		}
	}
	return append(clauses, text[start:])
}
