package ledger

import (
	"testing"
	"time"
)

func TestClientIsDeniedARestrictedServiceOnlyIfItNeedsIt(t *testing.T) {
	protected, internal := Restriction{NeedsLogin: true}, Restriction{IsInternal: true}
	asIs := func(*Ledger, *Account) {}
	isPublic := func(_ *Ledger, c *Account) { c.Public.Store(true) }
	isDynamic := func(_ *Ledger, c *Account) { c.AllClusters.Store(true) }
	forwardsTCP := func(_ *Ledger, c *Account) { c.TCPServices.Store(&[]string{"web"}) }
	takesClustersAt := func(peer string) func(*Ledger, *Account) {
		return func(l *Ledger, _ *Account) {
			other, _ := l.Open(TransportCDS, peer, time.Now())
			l.RecordRequest(other, "edge", false, time.Now())
			other.AllClusters.Store(true)
		}
	}
	requests := func(names map[string]bool) func(*Ledger, *Account) {
		return func(_ *Ledger, c *Account) { c.SetLoginNames(names) }
	}
	type changes = []func(*Ledger, *Account)
	for name, tt := range map[string]struct {
		restriction Restriction
		changes     changes
		want        string
	}{
		"--service":                    {protected, changes{asIs}, deniedOwnName},
		"the login name":               {protected, changes{requests(map[string]bool{"web": false})}, ""},
		"both names":                   {protected, changes{requests(map[string]bool{"web": true})}, deniedOwnName},
		"proxyless":                    {protected, changes{func(_ *Ledger, c *Account) { c.Proxyless.Store(true) }}, deniedProxyless},
		"dynamic, during the change":   {protected, changes{isDynamic}, ""},
		"clusters on another stream":   {protected, changes{takesClustersAt("10.0.0.1:1")}, ""},
		"a dynamic Envoy's ID":         {protected, changes{takesClustersAt("10.0.0.2:1")}, deniedOwnName},
		"--tcp":                        {protected, changes{isDynamic, forwardsTCP}, deniedOverTCP},
		"internal":                     {internal, changes{asIs}, ""},
		"internal, public":             {internal, changes{isPublic}, deniedPublic},
		"internal, public and dynamic": {internal, changes{isPublic, isDynamic}, ""},
		"internal, public with --tcp":  {internal, changes{isPublic, forwardsTCP}, ""},
	} {
		l := New(10, testMaxNames)
		l.SetRestrictions(map[string]Restriction{"web": tt.restriction})
		c, _ := l.Open(TransportADS, "10.0.0.1:1", time.Now())
		l.RecordRequest(c, "edge", false, time.Now())
		c.Acks.Subscribe([]string{"open", "web"})
		for _, change := range tt.changes {
			change(l, c)
		}
		if got := l.Clients()[0].Services; got[0].Denied != "" || got[1].Denied != tt.want {
			t.Errorf("%s: the services are %+v, want only web to be denied, with %q", name, got, tt.want)
		}
	}
}
