package show

import (
	"bytes"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func testHost(last byte, change func(*client.Host)) client.Host {
	h := client.Host{
		IPAddress: netip.AddrFrom4([4]byte{10, 0, 0, last}), Port: 80, Started: now.Add(-time.Hour), Cause: "it answers", ID: fmt.Sprintf("%d0c3a1b2-2222-4333-8444-555555555555", last),
		Condition: client.ConditionUp, ConditionSince: now.Add(-3 * time.Minute),
		Source: "gossip", State: "healthy", Served: true, Since: now.Add(-3 * time.Minute), Acked: client.Acked{Have: 2, Of: 3},
		Tags: client.Tags{AZ: "a", Weight: 10},
	}
	change(&h)
	return h
}

func makeDead(h *client.Host) {
	h.State, h.Served, h.Condition, h.Cause = "dead", false, client.ConditionDown, "its ports refuse connections"
}

func drain() *client.Override {
	return &client.Override{
		ID: "0123456789abcdef", Service: "web", Host: "10.0.0.2:80", State: client.Drain, Weight: 5, Actor: "ann",
		Reason: "disk errors", Since: now.Add(-10 * time.Second), Until: now.Add(time.Hour - time.Millisecond),
	}
}

func services() map[string]client.Service {
	return map[string]client.Service{
		"web": {Mode: "auto", Served: 2, Of: 5, Clients: 3, Guard: &client.Guard{Since: now.Add(-20 * time.Second), Held: 1}, Hosts: []client.Host{
			testHost(1, func(*client.Host) {}),
			testHost(2, func(h *client.Host) {
				h.Served, h.Override, h.Cause = false, drain(), "drained by ann until 2026-01-02 04:04:05 UTC: disk errors"
				h.Condition, h.ConditionSince = client.ConditionOut, h.Override.Since
			}),
			testHost(3, makeDead),
			testHost(4, func(h *client.Host) {
				h.State, h.Held, h.Cause = "silent", true, "nothing of it answers; kept in service by the guard"
				h.Condition = client.ConditionFailing
			}),
			testHost(5, func(h *client.Host) { h.Override = &client.Override{Weight: 10, Actor: "ann"} }),
		}},
		"api": {Mode: "pin", Served: 1, Of: 2, Override: &client.Override{Mode: "pin", Actor: "ann", Since: now.Add(-20 * time.Minute), Until: now.Add(time.Hour), Reason: "migration"}, Hosts: []client.Host{
			testHost(1, func(h *client.Host) {
				h.ID, h.Source, h.Tags.AZ, h.State, h.Cause = "", "manual", "", "dead", "pinned by ann: migration; its ports refuse connections"
				h.Condition = client.ConditionFailing
			}),
			testHost(1, func(h *client.Host) {
				h.Served, h.Condition, h.Cause = false, client.ConditionOut, "another process has its address"
			}),
			testHost(2, func(h *client.Host) {
				h.Served, h.CauseCode, h.Cause = false, client.CauseNotInList, "not in the list pinned by ann: migration"
				h.Condition, h.ConditionSince = client.ConditionOut, now.Add(-20*time.Minute)
			}),
		}},
	}
}

// assertOutput checks that draw writes text.
func assertOutput(t *testing.T, text string, draw func(w io.Writer) error) {
	t.Helper()
	var b bytes.Buffer
	if err := draw(&b); err != nil {
		t.Fatal(err)
	}
	if got := b.String(); got != strings.TrimPrefix(text, "\n") {
		t.Errorf("it is drawn as\n%s", got)
	}
}

// unavailableServices returns a service whose only endpoint was killed, and one whose members are refused.
func unavailableServices() map[string]client.Service {
	return map[string]client.Service{
		"web": {Mode: "auto", Of: 1, Clients: 1, Last: &client.Last{Host: netip.MustParseAddrPort("127.0.0.1:8101"), State: "dead", Condition: client.ConditionDown, Since: now.Add(-12 * time.Second), Cause: "its ports refuse connections"},
			Hosts: []client.Host{testHost(1, makeDead)}},
		"old":      {Mode: "auto", Last: &client.Last{Host: netip.MustParseAddrPort("127.0.0.1:8102"), State: "left", Since: now.Add(-12 * time.Second)}},
		"payments": {Mode: "auto", Refused: &client.Refused{Members: 1, Reason: "service \"payments\" belongs to the holders of its key and this member shows no signature: pass --service-key to it"}},
	}
}

func TestLastEndpointThatLeavesIsOut(t *testing.T) {
	last := &client.Last{Host: netip.MustParseAddrPort("127.0.0.1:8101"), State: "draining", Condition: client.ConditionOut, Since: now, Cause: "it is about to leave"}
	assertOutput(t, `
SERVICE  MODE  SERVED  OVERRIDES
web      auto  0 of 1  0
    last endpoint 127.0.0.1:8101 out: it is about to leave
`, func(w io.Writer) error {
		return Services(w, now, map[string]client.Service{"web": {Mode: "auto", Of: 1, Last: last}}, nil)
	})
}

func TestServicesAreATable(t *testing.T) {
	assertOutput(t, `
SERVICE  MODE  SERVED  OVERRIDES
api      pin   1 of 2  1
    pin by ann, 60m left: migration
web      auto  2 of 5  2
    guard keeps 1 for 20s
`, func(w io.Writer) error {
		list, waiting := client.Override{Service: "api", Mode: "pin"}, client.Override{Service: "web", Host: "10.0.0.9:80"}
		return Services(w, now, services(), []client.Override{list, *drain(), waiting, {Service: "new"}})
	})
	assertOutput(t, `
SERVICE   MODE  SERVED  OVERRIDES
old       auto  0 of 0  0
    last endpoint 127.0.0.1:8102 left 12s ago
payments  auto  0 of 0  0
    1 refused: service "payments" belongs to the holders of its key and this
    member shows no signature: pass --service-key to it
web       auto  0 of 1  0
    last endpoint 127.0.0.1:8101 down for 12s: its ports refuse connections, 1
    Envoy subscribed
`, func(w io.Writer) error { return Services(w, now, unavailableServices(), nil) })
}

func TestGuardsAreATable(t *testing.T) {
	assertOutput(t, `
SERVICE  KEPT  SINCE  ENDS
api      2     20s    when any endpoint answers this server
db       3     20s    when connections succeed, or the processes no longer answer
web      3     60s    in 9m
`, func(w io.Writer) error {
		return Guards(w, now, client.Guards{Guards: map[string]client.Guard{
			"web": {Held: 3, Since: now.Add(-time.Minute), Until: now.Add(9 * time.Minute)},
			"api": {Held: 2, Since: now.Add(-20 * time.Second)},
			"db":  {Held: 3, Contradicted: 3, Since: now.Add(-20 * time.Second)},
		}})
	})
}

func TestHostsAreListedWorstFirstWithTheCause(t *testing.T) {
	assertOutput(t, `
api 1 of 2, pin by ann, 60m left: migration
web 2 of 5, guard keeps 1 for 20s
SERVICE  ENDPOINT     STATE    SINCE  SERVED  ACKED  WEIGHT  ID        ZONE  STARTED
web      10.0.0.3:80  down     3m     no      2/3    10      30c3a1b2  a     60m
    its ports refuse connections
api      10.0.0.1:80  failing  3m     yes     2/3    10      -         -     60m
    pinned by ann: migration; its ports refuse connections
web      10.0.0.4:80  failing  3m     kept    2/3    10      40c3a1b2  a     60m
    nothing of it answers; kept in service by the guard
api      10.0.0.2:80  out      20m    no      2/3    10      20c3a1b2  a     60m
    not in the list pinned by ann: migration
web      10.0.0.2:80  out      10s    no      2/3    10      20c3a1b2  a     60m
    drained by ann until 2026-01-02 04:04:05 UTC: disk errors
api      10.0.0.1:80  out      3m     no      2/3    10      10c3a1b2  a     60m
    another process has its address
web      10.0.0.1:80  up       3m     yes     2/3    10      10c3a1b2  a     60m
web      10.0.0.5:80  up       3m     yes     2/3    10      50c3a1b2  a     60m
    weight 10 by ann, until revoked
`, func(w io.Writer) error { return Hosts(w, now, services(), true) })
	assertOutput(t, `
web 0 of 1, last endpoint 127.0.0.1:8101 down for 12s: its ports refuse
connections, 1 Envoy subscribed
ENDPOINT     STATE  SINCE  SERVED  ACKED  WEIGHT  ID        ZONE  STARTED
10.0.0.1:80  down   3m     no      2/3    10      10c3a1b2  a     60m
    its ports refuse connections
`, func(w io.Writer) error {
		return Hosts(w, now, map[string]client.Service{"web": unavailableServices()["web"]}, false)
	})
}

func TestTerminalOf80ColumnsHasWhatMatters(t *testing.T) {
	wide := map[string]client.Service{"a-service-with-a-name": {Served: 1, Of: 1, Hosts: []client.Host{testHost(1, func(h *client.Host) {
		h.IPAddress, h.Port, h.State, h.Tags.AZ, h.Cause = netip.MustParseAddr("192.168.100.100"), 18080, "contradicted", "us-central1-a", "connections to it fail, but its process answers"
		h.Condition = client.ConditionFailing
	})}}}
	assertOutput(t, `
SERVICE                ENDPOINT               STATE    SINCE  SERVED  ACKED
`+"\x1b[33m"+`a-service-with-a-name  192.168.100.100:18080  failing  3m     yes     2/3`+"\x1b[m\n"+
		"\x1b[33m    connections to it fail, but its process answers\x1b[m\n",
		func(w io.Writer) error {
			return Hosts(Terminal{Writer: w, Width: 80, Colours: true}, now, wide, true)
		})
}

func TestTerminalOf80ColumnsShowsFailedAttempts(t *testing.T) {
	web := map[string]client.Service{"web": {Served: 1, Of: 1, Hosts: []client.Host{testHost(1, func(h *client.Host) {
		h.IPAddress = netip.MustParseAddr("192.168.100.100")
		h.Load = &client.Load{Requests: 50, Failed: 1}
	})}}}
	assertOutput(t, `
ENDPOINT            STATE  SINCE  SERVED  ACKED  REQ/S  FAILED ATTEMPTS
192.168.100.100:80  up     3m     yes     2/3    50     2%
`, func(w io.Writer) error { return Hosts(Terminal{Writer: w, Width: 80}, now, web, false) })
}

func TestDecisionsAreATable(t *testing.T) {
	list := client.Override{ID: "f", Service: "web", Mode: "pin", Hosts: make([]client.ListedHost, 2), Since: now.Add(-72 * time.Hour)}
	tags := client.Override{ID: "a", Service: "web", Host: "h", Tags: map[string]any{"canary": true, "az": "b"}, Since: now, Until: now.Add(-time.Second)}
	route := client.Override{ID: "b", Route: "shop/api", Services: map[string]uint32{"a": 95, "b": 5}, Since: now}
	settings := client.Override{ID: "c", Service: "web", Host: "settings", Protocol: "h2", Policy: "random", Since: now}
	assertOutput(t, `
ID                SERVICE  ABOUT        OVERRIDE          BY   SINCE  ENDS           REASON
b                 -        shop/api     to a=95 b=5       -    0s     until revoked  -
f                 web      list of 2    pin               -    3d     until revoked  -
0123456789abcdef  web      10.0.0.2:80  drain weight 5    ann  10s    60m left       disk errors
a                 web      h            az=b canary=true  -    0s     expired        -
c                 web      settings     h2 random         -    0s     until revoked  -
`, func(w io.Writer) error {
		return Overrides(w, now, []client.Override{route, list, *drain(), tags, settings})
	})
}

func TestHistoryFitsATerminal(t *testing.T) {
	at := now.In(time.FixedZone("CET", 3600))
	addr := netip.MustParseAddrPort("10.0.0.7:8081")
	id := "1f0c0000-2222-4333-8444-555555555555"
	slow := []client.SlowClient{{Node: "edge-7", MS: 796}, {Node: "edge-2", MS: 3}}
	changes := []client.StateChange{
		{At: now.Add(time.Minute), Service: "web", Kind: "service", State: "down", Cause: "10.0.0.7:8081: its ports refuse connections"},
		{At: now, Service: "web", Host: addr, ID: id, Kind: "endpoint", State: "dead", Condition: client.ConditionDown, Cause: "its ports refuse connections",
			Exposure: &client.Exposure{Clients: 41, MedianMS: 3, Worst: slow}},
		{At: now.Add(-time.Hour), Service: "web", Host: addr, ID: id, Kind: "endpoint", State: "healthy", Condition: client.ConditionUp, Served: true},
	}
	assertOutput(t, `
AT (CET)         SERVICE  ENDPOINT       ID        STATE  SERVED
Jan  2 04:05:05  web      (service)      -         down   no
    10.0.0.7:8081: its ports refuse connections
Jan  2 04:04:05  web      10.0.0.7:8081  1f0c0000  down   no
    its ports refuse connections; acknowledged by 41 Envoys, median 3 ms, edge-7
    after 796 ms
Jan  2 03:04:05  web      10.0.0.7:8081  1f0c0000  up     yes
`, func(w io.Writer) error { return History(w, at, changes, true) })
	long := changes[1:2]
	long[0].Cause, long[0].Exposure = "drained by ann until 2026-01-02 15:04:05 UTC: the disk of this machine reports errors", &client.Exposure{Clients: 1, MedianMS: 3}
	long[0].Condition = client.ConditionOut
	assertOutput(t, `
AT (CET)         ENDPOINT       ID        STATE  SERVED
Jan  2 04:04:05  10.0.0.7:8081  1f0c0000  out    no
    drained by ann until 2026-01-02 15:04:05 UTC: the disk of this machine
    reports errors; acknowledged by 1 Envoy after 3 ms
`, func(w io.Writer) error { return History(w, at, long, false) })
}

func TestTheAuditIsATable(t *testing.T) {
	entries := []client.Entry{
		{At: now, Action: "revoked", Override: client.Override{Service: "web", Host: "10.0.0.2:80", Actor: "bob"}, Before: drain()},
		{At: now.Add(-time.Hour), Action: "created", Override: *drain()},
		{At: now.Add(-2 * time.Hour), Action: "revoked", Override: client.Override{Service: "web"}},
		{At: now.Add(-3 * time.Hour), Action: "key used", Override: client.Override{Actor: "bob"}, Key: "0123456789abcdef"},
		{At: now.Add(-4 * time.Hour), Action: "confirmed", Override: client.Override{Service: "web", Actor: "ann"}},
	}
	assertOutput(t, `
AT                   ACTION     SERVICE  ABOUT                 OVERRIDE        BEFORE          BY   REASON
2026-01-02 05:04:05  revoked    web      10.0.0.2:80           -               drain weight 5  bob  -
2026-01-02 04:04:05  created    web      10.0.0.2:80           drain weight 5  -               ann  disk errors
2026-01-02 03:04:05  revoked    web      list                  -               -               -    -
2026-01-02 02:04:05  key used   -        key 0123456789abcdef  -               -               bob  -
2026-01-02 01:04:05  confirmed  web      guard released        -               -               ann  -
`, func(w io.Writer) error { return Audit(w, now.In(time.FixedZone("", 2*3600)), entries) })
}

func TestMembersAndClientsAreTables(t *testing.T) {
	id := uuid.MustParse("11111111-2222-4333-8444-555555555555")
	gossip := netip.MustParseAddrPort("10.0.0.1:7946")
	members := []client.Member{
		{ID: id, Role: fleet.RoleUpstream, Liveness: fleet.Alive, Since: now.Add(-50 * time.Hour), Service: "web",
			IPAddress: gossip.Addr(), Port: 80, State: fleet.Healthy, Tags: client.Tags{Weight: 1}, Gossip: gossip},
		{ID: id, Role: fleet.RoleUpstream, Liveness: fleet.Dead, Since: now.Add(-9 * time.Second), Service: "web",
			IPAddress: gossip.Addr(), Port: 80, State: fleet.Healthy, Tags: client.Tags{Weight: 1}, Gossip: gossip},
		{ID: id, Role: fleet.RoleUpstream, Liveness: fleet.Dead, Since: now.Add(-9 * time.Second), Service: "web",
			IPAddress: gossip.Addr(), Port: 80, State: fleet.Healthy, Tags: client.Tags{Weight: 1}, Registered: &client.Registered{By: "ann", Renewed: now.Add(-39 * time.Second), Late: true}},
		{ID: id, Liveness: fleet.Dead, Since: now, Gossip: gossip, Quarantine: "metadata is not JSON"},
	}
	assertOutput(t, `
ID        ROLE      LIVENESS  SINCE  SERVICE  ENDPOINT     STATE    GOSSIP         WEIGHT  REGISTERED
11111111  upstream  alive     2d     web      10.0.0.1:80  healthy  10.0.0.1:7946  1       -
11111111  upstream  dead      9s     web      10.0.0.1:80  -        10.0.0.1:7946  1       -
11111111  upstream  late      9s     web      10.0.0.1:80  healthy  by request     1       by ann, not renewed for 39s
11111111  -         dead      0s     -        -            -        10.0.0.1:7946  -       -
    refused: metadata is not JSON
`, func(w io.Writer) error { return Members(w, now, members) })
	clients := []client.Follower{{
		Node: "edge", Transport: "delta-ads", Streams: 1, Peer: "10.0.0.9:4000", Connected: now.Add(-5 * time.Hour), Seen: now.Add(-time.Second),
		Services: []client.Followed{{Name: "api"}, {Name: "web", BehindSince: now.Add(-7 * time.Second)}},
		NACK:     &client.NACK{Detail: "weight is 0", At: now.Add(-4 * time.Minute)},
	}}
	assertOutput(t, `
NODE  TRANSPORT  STREAMS  PEER           CONNECTED  SEEN  SERVICES  BEHIND      REFUSED
edge  delta-ads  1        10.0.0.9:4000  5h         1s    api,web   web for 7s  4m ago: weight is 0
`, func(w io.Writer) error { return Clients(w, now, clients) })
}

func TestAnAnswerSaysWhatIsDecidedAndWhatCameOfIt(t *testing.T) {
	waiting := client.HostOverride{Service: "web", Host: "10.0.0.2:80", Override: drain()}
	assertOutput(t, `
web 10.0.0.2:80: drain weight 5 by ann, 60m left: disk errors
no endpoint has this address yet
`, func(w io.Writer) error { return HostOverride(w, now, waiting) })
	there := testHost(2, func(h *client.Host) { h.Served, h.Condition, h.Override = false, client.ConditionOut, drain() })
	assertOutput(t, `
web 20c3: no override
out, not served (as 10.0.0.2:80: drain weight 5 by ann, 60m left: disk errors)
`, func(w io.Writer) error {
		return HostOverride(w, now, client.HostOverride{Service: "web", Host: "20c3", Endpoint: &there})
	})
}

// The next process at the address would be served.
func TestOverrideForAProcessEndsWithIt(t *testing.T) {
	there := testHost(2, func(h *client.Host) { h.Served, h.Condition = false, client.ConditionOut })
	o := client.Override{Host: there.ID, State: client.Drain, Actor: "ann"}
	assertOutput(t, `
web 20c3: drain by ann, until its process ends
out, not served
the override ends with this process: use 10.0.0.2:80 instead to cover whatever runs at that address
`, func(w io.Writer) error {
		return HostOverride(w, now, client.HostOverride{Service: "web", Host: "20c3", Override: &o, Endpoint: &there})
	})
}

func TestAgesAreShort(t *testing.T) {
	for d, want := range map[time.Duration]string{
		400 * time.Millisecond: "0s", 90 * time.Second: "90s", 119*time.Second + 900*time.Millisecond: "2m", time.Hour - time.Second: "60m",
		2 * time.Hour: "2h", 47 * time.Hour: "47h", 7*24*time.Hour - time.Second: "7d",
	} {
		if got := age(now, now.Add(-d)); got != want {
			t.Errorf("%s is %s, want %s", d, got, want)
		}
		if got := age(now, now.Add(d)); got != want {
			t.Errorf("in %s is %s, want %s", d, got, want)
		}
	}
}

func TestWhatANetworkSaysDoesNotSteerATerminal(t *testing.T) {
	bad := drain()
	bad.Reason = "a\x1b[2J\nb\tc"
	var b bytes.Buffer
	_ = Overrides(&b, now, []client.Override{*bad})
	b.WriteString(Override(now, bad))
	b.WriteString(Event(now, client.Event{Name: "x", Data: []byte("\x1b[2J")}))
	b.WriteString(Event(now, client.Event{Name: "guard", Data: []byte(`{"service":"\u001b[2J"}`)}))
	if strings.ContainsAny(b.String(), "\x1b\t") || strings.Count(b.String(), "\n") != 2 {
		t.Errorf("it is drawn as %q", b.String())
	}
}

func TestAChangeIsALine(t *testing.T) {
	for _, tt := range []struct{ name, data, want string }{
		{"endpoint", `{"change":"changed","service":"web","ip_address":"10.0.0.1","port":80,"id":"10c3a1b2-2222","state":"healthy","served":true,"condition":"up","load_balancing_weight":5,"override":"0f"}`,
			"03:04:05 endpoint changed web 10.0.0.1:80 10c3a1b2 up, weight 5"},
		{"endpoint", `{"change":"changed","service":"web","ip_address":"10.0.0.1","port":80,"state":"dead","served":false,"condition":"down","cause":"its ports refuse connections"}`,
			"03:04:05 endpoint changed web 10.0.0.1:80 down: its ports refuse connections"},
		{"endpoint", `{"change":"removed","service":"web","ip_address":"10.0.0.1","port":80,"state":"dead"}`, "03:04:05 endpoint removed web 10.0.0.1:80"},
		{"endpoint", `{"change":"changed","service":"web","ip_address":"10.0.0.1","port":80,"state":"silent","served":true,"held":true,"condition":"failing","cause":"none of its ports answer"}`,
			"03:04:05 endpoint changed web 10.0.0.1:80 failing: none of its ports answer"},
		// A 0.10.0 server sends neither a condition nor a cause.
		{"endpoint", `{"change":"changed","service":"web","ip_address":"10.0.0.1","port":80,"state":"healthy","served":false}`,
			"03:04:05 endpoint changed web 10.0.0.1:80 healthy, not served"},
		{"override", `{"change":"added","service":"web","host":"10.0.0.1:80","state":"drain","actor":"ann","reason":"disk","until":"2026-01-02T04:04:05Z"}`,
			"03:04:05 override added   web 10.0.0.1:80 drain by ann, 60m left: disk"},
		{"override", `{"change":"expired","service":"web","mode":"pin","actor":"ann"}`, "03:04:05 override expired web list pin"},
		{"override", `{"change":"changed","service":"","route":"shop/api","services":{"a":95,"b":5},"actor":"ann"}`, "03:04:05 override changed shop/api to a=95 b=5 by ann, until revoked"},
		{"override", `{"change":"added","service":"web","host":"settings","protocol":"h2","lb_policy":"random"}`, "03:04:05 override added   web settings h2 random, until revoked"},
		{"member", `{"change":"changed","id":"11111111-2222","role":"upstream","service":"web","address":"10.0.0.1:80","liveness":"dead"}`,
			"03:04:05 member   changed 11111111 upstream web 10.0.0.1:80 dead"},
		{"member", `{"change":"changed","id":"11111111-2222","role":"upstream","liveness":"dead","late":true,"state":"healthy"}`,
			"03:04:05 member   changed 11111111 upstream late healthy"},
		{"client", `{"change":"changed","node":"edge","transport":"ads","peer":"10.0.0.9:1","refused":"weight is 0"}`,
			"03:04:05 client   changed edge ads 10.0.0.9:1 refused: weight is 0"},
		{"guard", `{"change":"added"}`, "03:04:05 guard    added   no endpoint answers this server"},
		{"later", `{"change":"added"}`, "03:04:05 later    added  "},
		{"later", `[1]`, "03:04:05 later    [1]"},
	} {
		if got := Event(now, client.Event{Name: tt.name, Data: []byte(tt.data)}); got != tt.want {
			t.Errorf("%s %s is\n%q, want\n%q", tt.name, tt.data, got, tt.want)
		}
	}
}

func TestAScreenFitsItsTerminal(t *testing.T) {
	s := Screen{Server: "http://eds", Services: services(), StaleReason: "no answer"}
	for i := range 20 {
		s.Events = append(s.Events, fmt.Sprintf("event %d", i))
	}
	whole := s.Lines(now, 200, 50)
	text := strings.Join(whole, "\n")
	for _, part := range []string{
		"03:04:05  http://eds  2 services, 3 of 7 endpoints served  OUT OF DATE: no answer\n\napi 1 of 2", "\nSERVICE  ENDPOINT", "web      10.0.0.5:80", "\n\nevent 12\n", "event 19",
	} {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in\n%s", part, text)
		}
	}
	for _, size := range [][2]int{{1, 1}, {40, 3}, {40, 10}, {80, 16}, {80, 24}, {0, 0}} {
		lines := s.Lines(now, size[0], size[1])
		if len(lines) > size[1] {
			t.Errorf("%d lines on a terminal of %d", len(lines), size[1])
		}
		for _, line := range lines {
			if len([]rune(line)) > max(size[0], 1) {
				t.Errorf("%q on a terminal of %d columns", line, size[0])
			}
		}
	}
	if cut := strings.Join(s.Lines(now, 80, 16), "\n"); !strings.Contains(cut, "… and 14 more lines") {
		t.Errorf("it does not say what is left out:\n%s", cut)
	}
}

func TestMemberWithoutAGossipAddressHasAnEmptyCell(t *testing.T) {
	var out strings.Builder
	if err := Members(&out, now, []client.Member{{Role: fleet.RoleUpstream}}); err != nil || strings.Contains(out.String(), "invalid") {
		t.Errorf("got %v and\n%s", err, &out)
	}
}
