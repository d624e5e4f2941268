package show

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// Why writes the output of rollcall why: the endpoint's status, the evidence from probes, gossip and clients, and the
// rules that applied.
func Why(w io.Writer, now time.Time, y client.Why) error {
	word, reason := Condition(client.Host{State: y.State, Served: y.Served, Cause: y.Cause, Load: y.Load})
	var b bytes.Buffer
	fmt.Fprintln(&b, client.Printable(fmt.Sprintf("%s %s is %s: %s", y.Service, y.Host, word, reason)))
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	row := func(name, said string) { fmt.Fprintf(t, "  %s\t%s\n", client.Printable(name), client.Printable(said)) }
	row("state", y.State)
	if on := located(y.Tags); on != "" {
		row("runs", on)
	}
	if p := y.Probe; p != nil {
		said := p.Detail
		if !p.At.IsZero() {
			said += fmt.Sprintf("; last answer %s ago, after %.1f ms", age(now, p.At), p.Latency)
		}
		row("probe", said)
	} else {
		row("probe", "this EDS server does not probe it")
	}
	if r := y.Registered; r != nil {
		row("registered", registered(now, *r))
	} else if g := y.Gossip; g != nil {
		row("gossip", fmt.Sprintf("%s for %s, at %s", g.Liveness, age(now, g.Since), g.Address))
	} else {
		row("gossip", "no member has this address")
	}
	behind := ""
	if len(y.Clients.Behind) > 0 {
		behind = ", behind: " + strings.Join(y.Clients.Behind, ", ")
	}
	if y.Clients.Of == 0 {
		row("Envoys", "none asks for the service")
	} else {
		row("Envoys", fmt.Sprintf("%d of %d have acknowledged this%s", y.Clients.Have, y.Clients.Of, behind))
	}
	if h := y.Holders; h != nil {
		row("aperture", holders(*h))
	}
	if y.Load != nil {
		row("requests", requests(*y.Load))
	}
	for _, l := range y.Loads {
		row("", fmt.Sprintf("%s: %s", l.Node, requests(l.Load)))
	}
	for i, r := range y.Rules {
		row(fmt.Sprintf("%d. %s", i+1, r.Rule), r.Result)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := w.Write(b.Bytes())
	return err
}

// describeHolders lists the clients whose subset of the service (their aperture) includes an endpoint.
func holders(h client.Holders) string {
	const named = 10
	said := fmt.Sprintf("in the parts of %d of %d Envoys", h.Have, h.Of)
	if len(h.Nodes) > 0 {
		said += ": " + strings.Join(h.Nodes[:min(len(h.Nodes), named)], ", ")
	}
	if h.Have > named {
		said += ", …"
	}
	return said
}

// describeLocation returns the container and machine in which an endpoint runs, from the tags that the agent sets.
func located(t client.Tags) string {
	var parts []string
	if container := t.Further[agentproto.TagContainer]; container != "" {
		parts = append(parts, "in container "+container)
	}
	if machine := t.Further[agentproto.TagMachine]; machine != "" {
		parts = append(parts, "on machine "+machine)
	}
	return strings.Join(parts, " ")
}

const registeredHeader = "REGISTERED"

// describeRegistration describes who registered an endpoint over HTTP, and when the registration was last renewed.
func registered(now time.Time, r client.Registered) string {
	said := "by " + r.By
	switch {
	case r.Renewed.IsZero() && r.Late:
		return said + ", not renewed"
	case r.Renewed.IsZero():
		return said + ", renewed at EDS server " + short(r.Server)
	case r.Late:
		return said + ", not renewed for " + age(now, r.Renewed)
	default:
		return said + ", renewed " + age(now, r.Renewed) + " ago"
	}
}
