package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestDNSPageShowsTheRealAnswers(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "dig", "bind9-dnsutils")
	const page, host = "docs/dns.md", "10.0.0.5"
	j := joinHosts{newReadmeHosts(t, host)}
	j.startOn(host, commandsStarting(t, page, "rollcall eds")[0])
	j.startOn(host, commandsStarting(t, page, "rollcall upstream")[0])
	for _, query := range commandsStarting(t, page, "dig") {
		j.awaitPrinted(host, printed(t, page, query))
	}
}

func TestConsulPageShowsTheRealAnswers(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const page, host = "docs/consul.md", "10.0.0.5"
	j := joinHosts{newReadmeHosts(t, host)}
	j.startOn(host, commandsStarting(t, page, "rollcall eds --consul")[0])
	j.startOn(host, commandsStarting(t, page, "rollcall upstream")[0])
	for _, prefix := range []string{"curl -s 127.0.0.1:8080", "curl -s '127.0.0.1:8080"} {
		j.awaitPrinted(host, printed(t, page, commandsStarting(t, page, prefix)[0]))
	}
}
