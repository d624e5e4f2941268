package manual

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestDNSPageShowsTheRealAnswers(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "dig", "bind9-dnsutils")
	const page, host = docs.DNSPage, "10.0.0.5"
	j := lan.New(t, host)
	j.StartOn(host, docs.Command(t, page, "rollcall eds"))
	j.StartOn(host, docs.Command(t, page, "rollcall upstream"))
	for _, query := range docs.CommandsStarting(t, page, "dig") {
		j.AwaitPrinted(host, docs.Printed(t, page, query))
	}
}

func TestConsulPageShowsTheRealAnswers(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const page, host = docs.ConsulPage, "10.0.0.5"
	j := lan.New(t, host)
	j.StartOn(host, docs.Command(t, page, "rollcall eds --consul"))
	j.StartOn(host, docs.Command(t, page, "rollcall upstream"))
	for _, prefix := range []string{"curl -s 127.0.0.1:8080", "curl -s '127.0.0.1:8080"} {
		j.AwaitPrinted(host, docs.Printed(t, page, docs.Command(t, page, prefix)))
	}
}
