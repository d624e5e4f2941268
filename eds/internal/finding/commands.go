package finding

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

// DismissCommand returns the shell command that dismisses the findings of a subject.
func DismissCommand(s client.Subject) string {
	words := []string{"rollcall dismiss", s.Kind}
	if s.Service != "" {
		words = append(words, "--service", QuoteWord(s.Service))
	}
	if strings.HasPrefix(s.Name, "-") {
		words = append(words, "--")
	}
	if s.Name != "" {
		words = append(words, QuoteWord(s.Name))
	}
	return strings.Join(words, " ")
}

// QuoteWord makes an untrusted name a single word for a shell. It never adds "--", so it also suits
// the value of a flag.
func QuoteWord(name string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:@/"
	if strings.Trim(name, plain) == "" {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}
