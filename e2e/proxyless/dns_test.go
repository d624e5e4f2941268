package proxyless

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// dig asks the DNS port for the records of a name, with the program dig, and returns their data, sorted.
func dig(ctx context.Context, port int, name, kind string, args ...string) ([]string, error) {
	args = append([]string{"@127.0.0.1", "-p", fmt.Sprint(port), "+short", "+tries=1", name, kind}, args...)
	out, err := exec.CommandContext(ctx, "dig", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("dig: %w: %s", err, out)
	}
	return slices.Sorted(strings.Lines(string(out))), nil
}

func TestDNSListsOnlyEndpointsInService(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "dig", "bind9-dnsutils")
	h, port := harness.New(t), harness.FreePort(t)
	h.AddEDS("--dns", localfleet.LoopbackAddr(port))
	first, second := h.AddUpstream("--weight", "5"), h.AddUpstream()
	shows := func(kind, name string, args []string, want ...string) {
		t.Helper()
		slices.Sort(want)
		h.Eventually(fmt.Sprintf("%s of %s", kind, name), func(ctx context.Context) error {
			got, err := dig(ctx, port, name, kind, args...)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("dig shows %q, want %q", got, want)
			}
			return err
		})
	}
	srv, own := fmt.Sprintf("_%s._tcp.rollcall", h.Service), fmt.Sprintf(".%s.rollcall", h.Service)
	one, two := fmt.Sprintf("0 65535 %d 7f000001%s.\n", first.Port, own), fmt.Sprintf("0 13107 %d 7f000001%s.\n", second.Port, own)
	shows("SRV", srv, nil, one, two)
	shows("SRV", srv, []string{"+tcp"}, one, two)
	shows("A", h.Service+".rollcall", nil, "127.0.0.1\n")
	shows("A", "7f000001"+own, nil, "127.0.0.1\n")
	shows("A", second.ID+own, nil, "127.0.0.1\n")
	first.Kill()
	shows("SRV", srv, nil, strings.Replace(two, " 13107 ", " 65535 ", 1))
}

// More endpoints have the misspelt name than the right one, so that a new server could take it for the right one.
func TestServiceKeepsItsNameInDNSOverARestart(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "dig", "bind9-dnsutils")
	h, port := harness.New(t), harness.FreePort(t)
	eds := h.AddEDS("--dns", localfleet.LoopbackAddr(port))
	first := h.AddUpstream()
	hasName := func(when string) {
		t.Helper()
		h.Eventually(when+" the first service has the name", func(ctx context.Context) error {
			got, err := dig(ctx, port, "_myservice._tcp.rollcall", "SRV")
			if err == nil && (len(got) != 1 || !strings.Contains(got[0], fmt.Sprintf(" %d ", first.Port))) {
				err = fmt.Errorf("dig shows %q", got)
			}
			return err
		})
	}
	keeps := func(when string) {
		t.Helper()
		hasName(when)
		h.AwaitOutput(5, []string{"MyService: not in DNS because its name differs from myservice only in case"}, "status")
	}
	hasName("while it is alone,")
	h.AddUpstream("--service", "MyService")
	h.AddUpstream("--service", "MyService")
	keeps("at first")
	h.Request(200, "PATCH", "/edsservice/other/hosts/10.1.2.3:80", `{"state":"drain"}`) // This write follows that of the name.
	eds.Kill()
	h.AddEDS("--dns", localfleet.LoopbackAddr(port))
	keeps("after a restart")
}
