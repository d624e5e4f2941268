package operator

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// accessListFields are the flags of rollcall set, and the fields of its patch, that edit a fleet.AccessList.
var accessListFields = []string{"users", "allow"}

// addAccessList adds the values of --users and --allow to change. The EDS server validates them and generates the passwords.
//
// Each flag replaces a whole list. The write therefore gets a precondition, so that it cannot bring back an entry that another
// operator removes while this command runs or waits for its confirmation.
func (f *overrideFlags) addAccessList(ctx context.Context, c *client.Client, service string, given map[string]string, change client.Change) error {
	isGiven := false
	for _, name := range accessListFields {
		if text, ok := given[name]; ok {
			isGiven, change[name] = true, text
			if strings.EqualFold(text, auto) || strings.EqualFold(text, "off") {
				change[name] = nil
			}
		}
	}
	if !isGiven {
		return nil
	}
	for item := range strings.SplitSeq(given["users"], ",") {
		// A password of the user's own must not even be sent.
		if name := strings.TrimSuffix(strings.TrimSpace(item), ":new"); strings.ContainsAny(name, ":=") {
			return cli.Usage(fmt.Errorf("--users: %w", fleet.CheckUser(name)))
		}
	}
	current, err := c.Service(ctx, service)
	if err != nil && statusOf(err) != http.StatusNotFound {
		return err
	}
	f.terms.IfMatch = cmp.Or(f.terms.IfMatch, current.ETag, auto)
	return nil
}
