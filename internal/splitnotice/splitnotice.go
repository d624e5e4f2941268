// Package splitnotice defines the message in which an EDS server tells an upstream what its service's split means for it.
//
// A notice travels as a pending receipt for revision 0, which no drain has. A 0.10.0 member reads exactly this form.
package splitnotice

import (
	"context"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// Notice replaces the sender's previous notice. At most one field is set, and the zero value only withdraws.
type Notice struct {
	NoShare string // Why the split gives the endpoint no requests.
	Needed  string // Which requests would fail without the endpoint.
}

// The details of the receipt start with one of these. They are part of the wire format.
const (
	noSharePrefix = "no share:"
	neededPrefix  = "needed:"
)

// Receipt returns the receipt that carries n.
func (n Notice) Receipt() fleet.Receipt {
	if n.NoShare != "" {
		return fleet.Receipt{State: fleet.ReceiptPending, Behind: noSharePrefix + n.NoShare}
	}
	return fleet.Receipt{State: fleet.ReceiptPending, Behind: neededPrefix + n.Needed}
}

// FromReceipt returns the notice in r, and false if r is an ordinary receipt.
func FromReceipt(r fleet.Receipt) (Notice, bool) {
	if r.Revision != 0 || r.State != fleet.ReceiptPending {
		return Notice{}, false
	}
	if text, ok := strings.CutPrefix(r.Behind, noSharePrefix); ok {
		return Notice{NoShare: text}, true
	}
	if text, ok := strings.CutPrefix(r.Behind, neededPrefix); ok {
		return Notice{Needed: text}, true
	}
	return Notice{}, false
}

type signalKey struct{}

// WithSignal returns a context with which package upstream sets changed whenever the new registration receives a notice.
// Only rollcall's own commands need that, so it is not an option in the public API.
func WithSignal(ctx context.Context, changed latest.Signal) context.Context {
	return context.WithValue(ctx, signalKey{}, changed)
}

// SignalFrom returns the signal from [WithSignal]. Without one it returns nil, whose Set does nothing.
func SignalFrom(ctx context.Context) latest.Signal {
	changed, _ := ctx.Value(signalKey{}).(latest.Signal)
	return changed
}
