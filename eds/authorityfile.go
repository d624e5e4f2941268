package eds

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
)

// saveAuthorityInterval is how often Machines.SaveAuthority is called. The secrets change only when the CA gets a
// successor, which signs nothing for months.
const saveAuthorityInterval = time.Hour

// keepAuthoritySaved passes the CA's secrets to Machines.SaveAuthority, at once and then regularly until ctx is done.
func keepAuthoritySaved(ctx context.Context, opts Options, authority *joinserver.Authority) {
	if opts.Machines.SaveAuthority == nil {
		return
	}
	for {
		if err := opts.Machines.SaveAuthority(authority.Export()); err != nil {
			opts.Logger.Warn("cannot update or protect this machine's copy of the CA's key", "err", err,
				"do", "give the file to the server's user, with mode 0600")
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(saveAuthorityInterval):
		}
	}
}
