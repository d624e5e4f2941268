package e2e

import (
	"context"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	// curlAsMachine calls the API with the certificate of the machine that it runs on.
	curlAsMachine = `curl -sS --noproxy '*' --cacert "$ROLLCALL_JOINED/ca.pem" --cert "$ROLLCALL_JOINED/machine.pem" ` +
		`--key "$ROLLCALL_JOINED/machine-key.pem" `
	// printStatus succeeds even if there are problems.
	printStatus = "rollcall status || test $? = 5"
)

// eventually repeats check until it succeeds.
func (j joinHosts) eventually(check func(ctx context.Context) error) {
	j.t.Helper()
	must(j.t, 0, localfleet.Eventually(testContext(j.t, waitTimeout), check))
}
