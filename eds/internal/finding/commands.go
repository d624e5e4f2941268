package finding

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// DismissCommand returns the shell command that dismisses the findings of a subject.
func DismissCommand(s client.Subject) string {
	words := []string{"rollcall dismiss", s.Kind}
	if s.Service != "" {
		words = append(words, "--service", shellword.Quote(s.Service))
	}
	if strings.HasPrefix(s.Name, "-") {
		words = append(words, "--")
	}
	if s.Name != "" {
		words = append(words, shellword.Quote(s.Name))
	}
	return strings.Join(words, " ")
}
