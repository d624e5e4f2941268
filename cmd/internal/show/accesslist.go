package show

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Passwords writes the passwords that a write has generated, by user. It writes nothing if there are none.
func Passwords(w io.Writer, passwords map[string]string) error {
	if len(passwords) == 0 {
		return nil
	}
	t := newTable("USER", "PASSWORD")
	for _, name := range slices.Sorted(maps.Keys(passwords)) {
		t.addRow(name, passwords[name])
	}
	if _, err := io.WriteString(w, "\nSave these passwords, because rollcall cannot show them again:\n"); err != nil {
		return err
	}
	_, err := t.WriteTo(w)
	return err
}

// accessChanges describes the difference between two values of forward_auth, if both are access lists. A summary of each
// would hide a new password, and anything near the end of a long list.
func accessChanges(before, after string) []string {
	was, hadList := fleet.HTTPSettings{ForwardAuth: before}.AccessList()
	next, hasList := fleet.HTTPSettings{ForwardAuth: after}.AccessList()
	if !hadList || !hasList {
		return nil
	}
	return was.DescribeChanges(next)
}

// writeAccessChanges writes a title and the result of accessChanges, or nothing if that is empty.
func writeAccessChanges(w io.Writer, title, before, after string) error {
	changes := accessChanges(before, after)
	if len(changes) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(w, "%s\n  %s\n", client.Printable(title), strings.Join(changes, "\n  "))
	return err
}
