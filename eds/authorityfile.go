package eds

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// saveAuthorityInterval is how often Machines.SaveAuthority is called. It can be long, because the secrets change only
// when a successor to the CA is created, and the successor signs nothing for months.
const saveAuthorityInterval = time.Hour

// keepAuthoritySaved passes the CA's secrets to Machines.SaveAuthority, at once and then regularly until ctx is done.
func keepAuthoritySaved(ctx context.Context, opts Options, authority *joinserver.Authority) {
	if opts.Machines.SaveAuthority == nil {
		return
	}
	for {
		if err := opts.Machines.SaveAuthority(authority.Export()); err != nil {
			opts.Logger.Warn("cannot update or protect this machine's copy of the CA's key", "err", err,
				"do", "make the server's user the owner of the file, and set its mode to 0600")
		}
		if backoff.Sleep(ctx, saveAuthorityInterval) != nil {
			return
		}
	}
}
