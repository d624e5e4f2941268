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
	if len(reason) > MaxReasonBytes {
		return fmt.Errorf("reason is %d bytes: want at most %d", len(reason), MaxReasonBytes)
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

// withPortableReason prepares o for the wire and the disk. Earlier versions reject a reason that contains zero-width
// joiners, so those are stripped from Reason and the original goes into ExactReason.
func (o Override) withPortableReason() Override {
	plain := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, o.Reason)
	if plain != o.Reason {
		o.Reason, o.ExactReason = plain, o.Reason
	}
	return o
}

// withExactReason is the inverse of withPortableReason.
func (o Override) withExactReason() Override {
	if o.ExactReason != "" {
		o.Reason, o.ExactReason = o.ExactReason, ""
	}
	return o
}
