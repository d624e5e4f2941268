package override

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

func checkReason(reason string) error {
	if len(reason) > MaxReason {
		return fmt.Errorf("reason is %d bytes: want at most %d", len(reason), MaxReason)
	}
	if !utf8.ValidString(reason) {
		return errors.New("reason is not UTF-8")
	}
	for _, r := range reason {
		if !sanitize.IsDisplayable(r) {
			return fmt.Errorf("reason has the unprintable character %U: leave it out", r)
		}
	}
	return nil
}

// portable returns o for other servers and for the disk. Earlier versions refuse an override whose reason has joiners:
// they get one without, and Exact beside it.
func (o Override) portable() Override {
	plain := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, o.Reason)
	if plain != o.Reason {
		o.Reason, o.Exact = plain, o.Reason
	}
	return o
}

// exact is the inverse of portable.
func (o Override) exact() Override {
	if o.Exact != "" {
		o.Reason, o.Exact = o.Exact, ""
	}
	return o
}
