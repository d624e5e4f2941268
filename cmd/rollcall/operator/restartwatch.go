package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/release"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	countsInterval = 250 * time.Millisecond
	// countsGracePeriod is how long the counts may be unavailable. An EDS server needs a few seconds to learn of a new
	// endpoint, and of the Envoys that report to other servers.
	countsGracePeriod = 4 * time.Second
)

// rejectedInstance says why an instance has not passed its watch.
type rejectedInstance struct{ reason string }

func (e rejectedInstance) Error() string { return e.reason }

// checkRequests watches the requests to a unit that has just started, and returns an error if the restarts must stop. Missing
// counts are no reason to stop, because a machine must be able to upgrade while the EDS servers are down.
func (r *restarter) checkRequests(c *cobra.Command, unit string) error {
	service, addr, err := systemd.Endpoint(c.Context(), unit)
	switch {
	case err == nil && service == "":
		err = errors.New("it has no endpoint")
	case err == nil:
		err = r.remote.withClient(func(ctx context.Context, api *client.Client, out io.Writer, _ []string) error {
			settle := release.FirstSettle
			if slices.Contains(r.passed, service) {
				settle = release.Settle
			}
			return watchInstance(ctx, out, addr, settle, func() (client.RequestCounts, error) {
				answer, err := api.RequestCounts(ctx, service, addr)
				return answer.Value, err
			})
		})(c, nil)
	}
	_, isRejected := errors.AsType[rejectedInstance](err)
	switch {
	case c.Context().Err() != nil:
		return errors.New("interrupted")
	case isRejected, cli.ExitCode(err) == cli.ExitUsage:
		return err
	case err != nil:
		fmt.Fprintf(c.OutOrStdout(), "  its requests were not checked: %s\n", client.Printable(err.Error()))
	default:
		r.passed = append(r.passed, service)
	}
	return nil
}

// watchInstance reads the counts of the endpoint at addr until there is a verdict. It returns a rejectedInstance if the
// endpoint fails or leaves service, and another error if its requests cannot be judged.
func watchInstance(ctx context.Context, out io.Writer, addr string, settle time.Duration, read func() (client.RequestCounts, error)) error {
	var watch release.Watch
	var began time.Time // When the endpoint was first seen in service.
	lastUsable := time.Now()
	for {
		counts, err := read()
		now := time.Now()
		isOut := !counts.Served && (err == nil || cli.ExitCode(err) == cli.ExitNotFound)
		switch {
		case err != nil:
		case !counts.Served:
			err = errors.New("it is not in service")
		case !counts.Reported:
			err = errors.New("no Envoy sends load reports about its service")
		}
		switch {
		case err == nil:
			lastUsable = now
			if began.IsZero() {
				began = now
				fmt.Fprintf(out, "  watching its requests for at least %s\n", settle)
			}
			watch.Add(release.Reading{Source: counts.Source, Own: release.Requests(counts.Host), Others: release.Requests(counts.Others)}, now)
			switch verdict := watch.Judge(release.UpdateTerms(now.Sub(began), settle), now); {
			case verdict.Rejects():
				return rejectedInstance{"it passes its health check, but " + watch.Evidence(verdict)}
			case verdict == release.Passes:
				fmt.Fprintln(out, " ", watch.Summary(addr))
				return nil
			}
		case now.Sub(lastUsable) < countsGracePeriod:
		case counts.Down, isOut && !began.IsZero():
			return rejectedInstance{"it has started, but is no longer in service"}
		default:
			return err
		}
		if err := backoff.Sleep(ctx, countsInterval); err != nil {
			return err
		}
	}
}
