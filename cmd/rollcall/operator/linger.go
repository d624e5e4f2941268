package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// writtenDrain is a drain or an exclusion that the command has set, for either one endpoint or a selector.
type writtenDrain struct {
	service, host string
	selector      client.Selector
	override      *client.Override // Nil if it ended while the server was waiting for the Envoys.
}

// recordDrain remembers the result of a change that takes an endpoint out of service, and ignores any other change.
func (w *waitFlags) recordDrain(change client.Change, result client.HostOverride) {
	if state, _ := change["state"].(client.State); takesOut(state) {
		w.drains = append(w.drains, writtenDrain{service: result.Service, host: result.Host, override: result.Override})
	}
}

// recordAppliedDrains remembers the drains of an applied file. A plan lists only what it changes, so the others come from
// activeBefore.
func (w *waitFlags) recordAppliedDrains(activeBefore []client.Override, plan client.Plan) {
	drains := activeBefore
	for _, step := range plan.Steps {
		if step.Before != nil {
			drains = slices.DeleteFunc(drains, func(o client.Override) bool { return o.ID == step.Before.ID })
		}
		if step.After != nil && takesOut(step.After.State) {
			drains = append(drains, *step.After)
		}
	}
	for _, o := range drains {
		w.drains = append(w.drains, writtenDrain{service: o.Service, host: o.Host, selector: o.Selector, override: &o})
	}
}

// activeDrains returns the active drains and exclusions of the endpoints and selectors that the file lists, whoever set them.
// The server must have accepted the file.
func (file *stateFile) activeDrains(ctx context.Context, c *client.Client) ([]client.Override, error) {
	var listed struct {
		Services map[string]struct {
			Hosts map[string]any `json:"hosts"`
		} `json:"services"`
		Hosts []struct {
			Selector client.Selector `json:"selector"`
		} `json:"hosts"`
	}
	if err := json.Unmarshal(file.json, &listed); err != nil {
		return nil, fmt.Errorf("read the drains in %s: %w", file.path, err)
	}
	isListed := func(o client.Override) bool {
		for host := range listed.Services[o.Service].Hosts {
			if addr, err := netip.ParseAddrPort(host); host == o.Host || (err == nil && addr.String() == o.Host) {
				return true
			}
		}
		for _, entry := range listed.Hosts {
			if maps.EqualFunc(entry.Selector, o.Selector, strings.EqualFold) {
				return true
			}
		}
		return false
	}
	all, err := c.Overrides(ctx, "")
	return slices.DeleteFunc(all.Value, func(o client.Override) bool { return !takesOut(o.State) || !isListed(o) }), err
}

func takesOut(state client.State) bool { return state == client.Drain || state == client.Exclude }

// lingerAndVerify sleeps for --linger so that requests in flight can finish. It fails if one of the command's drains is no
// longer active by then, because the script would go on to stop a process that gets requests again.
func (f *overrideFlags) lingerAndVerify(ctx context.Context, c *client.Client) error {
	if f.linger == 0 {
		return nil
	}
	if err := backoff.Sleep(ctx, f.linger); err != nil {
		return err
	}
	for _, drain := range f.drains {
		hasEnded, err := drain.hasEnded(ctx, c)
		isUnknown := err != nil
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case hasEnded, isUnknown && drain.isPastExpiry():
			return drain.endedError()
		case isUnknown: // The Envoys keep their endpoints without an EDS server, so its restart must not fail a deploy.
			f.printWarning(fmt.Sprintf("cannot confirm that the drain of %s is still active: %v", drain.target(), err))
		}
	}
	return nil
}

// hasEnded asks an EDS server, whose clock decides an expiry, and which knows of other operators' changes.
func (d writtenDrain) hasEnded(ctx context.Context, c *client.Client) (bool, error) {
	var (
		current  *client.Override
		isServed bool // A later force under another of the endpoint's names overrules a drain without revoking it.
		err      error
	)
	switch {
	case d.selector == nil:
		var resp client.Answer[client.HostOverride]
		resp, err = c.Host(ctx, d.service, d.host)
		current = resp.Value.Override
		isServed = resp.Value.Endpoint != nil && resp.Value.Endpoint.Served
	case d.override != nil:
		var resp client.Answer[client.Override]
		resp, err = c.Override(ctx, d.override.ID)
		current = &resp.Value
	}
	p, isProblem := errors.AsType[*client.Problem](err)
	isNotFound := isProblem && p.Status == http.StatusNotFound
	if err != nil && !isNotFound {
		return false, err
	}
	if uuid.Validate(d.host) == nil { // The drain of a process also ends when the process exits, which does no harm.
		return isServed, nil
	}
	return isServed || current == nil || !takesOut(current.State), nil
}

// isPastExpiry reports whether the drain, as it was written, has expired by this machine's clock.
func (d writtenDrain) isPastExpiry() bool {
	if d.override == nil { // A revocation would have failed the wait instead.
		return true
	}
	return !d.override.Until.IsZero() && time.Now().After(d.override.Until)
}

func (d writtenDrain) target() string { return cmp.Or(d.host, d.selector.String()) }

// endedError suggests repeating the drain only after an expiry, because another operator may have had a reason to end it.
func (d writtenDrain) endedError() error {
	how, remedy := "ended or was overruled", "rollcall audit shows why"
	if d.isPastExpiry() {
		how, remedy = "expired", "repeat the command with a later expiry"
	}
	return cli.ExitError{Code: cli.ExitProblem, Cause: fmt.Errorf("the drain of %s %s before --linger had passed, so it may "+
		"be getting requests again: %s", client.Printable(d.target()), how, remedy)}
}
