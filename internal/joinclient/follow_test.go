package joinclient

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestLostAddressIsReplacedOnlyIfItIsUnambiguous(t *testing.T) {
	saved, current := netip.MustParseAddr("10.0.0.7"), netip.MustParseAddr("10.0.0.17")
	for name, tt := range map[string]struct {
		change func(*addressLoss)
		want   bool
	}{
		"one new address":                       {func(*addressLoss) {}, true},
		"a new private address behind NAT":      {func(l *addressLoss) { l.seen = netip.MustParseAddr("203.0.113.7") }, true},
		"two addresses":                         {func(l *addressLoss) { l.hasAlternative = true }, false},
		"two addresses on an operator's laptop": {func(l *addressLoss) { l.hasAlternative, l.role = true, Operator }, true},
		"a floating address that is late":       {func(l *addressLoss) { l.wasChosen = true }, false},
		"a container with its host's directory": {func(l *addressLoss) { l.seen = saved }, false},
		"a container next to an EDS server":     {func(l *addressLoss) { l.role, l.server = EDS, saved }, false},
		"a tunnel on loopback":                  {func(l *addressLoss) { l.source = netip.IPv6Loopback() }, false},
	} {
		loss := addressLoss{role: Upstream, saved: saved, source: current, seen: current}
		if tt.change(&loss); loss.isUnambiguous() != tt.want {
			t.Errorf("%s: the address is replaced: %t, want %t", name, !tt.want, tt.want)
		}
	}
}

// replyFrom returns a reply that lists servers with the given IP addresses. dialed is the host that the machine asked,
// which leads to 127.0.0.5.
func replyFrom(dialed string, role Role, listed ...string) reply {
	r := reply{server: dialed + ":8080", local: netip.MustParseAddr("127.0.0.1")}
	r.remote, r.Role = netip.MustParseAddrPort("127.0.0.5:8080"), role
	for _, ip := range listed {
		r.Servers = append(r.Servers, Server{HTTP: ip + ":8080", XDS: ip + ":18000", Gossip: ip + ":7946"})
	}
	return r
}

func TestListOfServersFollowsRepliesAndKeepsTheGivenName(t *testing.T) {
	const name, one, two, moved = "eds.example.org", "10.0.0.5", "10.0.0.6", "10.0.0.15"
	const own = "127.0.0.5" // The address that every name leads to.
	renewal := func(dialed string, listed ...string) update {
		u := update{reply: replyFrom(dialed, Upstream, listed...)}
		for _, ip := range []string{one, two, moved, "10.0.1.1", "10.0.1.2", "10.0.1.3", "10.0.1.4"} {
			u.ServerMachines = append(u.ServerMachines, netip.MustParseAddr(ip))
		}
		return u
	}
	switchTo := func(dialed string, listed ...string) update {
		return update{reply: replyFrom(dialed, Upstream, listed...), isNewServer: true}
	}
	withoutOne := renewal(two, two, moved)
	withoutOne.ServerMachines = withoutOne.ServerMachines[1:]
	fromEarlierRelease := update{reply: replyFrom(two, Upstream, two, moved)}
	for title, tt := range map[string]struct {
		updates []update
		want    []string
	}{
		"a listed address":          {[]update{switchTo(one, one, two)}, []string{one, two}},
		"a name":                    {[]update{switchTo(name, one), renewal(name, one)}, []string{name, one}},
		"a name that is slow":       {[]update{switchTo(name, one), renewal(one, one), renewal(one, one)}, []string{one, name}},
		"a name that has moved":     {[]update{switchTo(name, one), renewal(name, moved)}, []string{name, moved}},
		"a server that just starts": {[]update{switchTo(name, one, two), renewal(name, one)}, []string{name, one, two}},
		"a switch":                  {[]update{switchTo(name, one), switchTo(moved, moved)}, []string{moved}},
		"one of three is away": {
			[]update{switchTo(one, one, two, moved), renewal(two, two, moved), renewal(moved, moved, two)},
			[]string{moved, two, one},
		},
		"a server that lists no machines": {[]update{switchTo(one, one, two, moved), fromEarlierRelease}, []string{two, moved}},
		"one of three has left":           {[]update{switchTo(one, one, two, moved), withoutOne}, []string{two, moved}},
		"servers that are replaced again and again": {[]update{
			switchTo(one, one, "10.0.1.1"), renewal(one, one, "10.0.1.2"), renewal(one, one, "10.0.1.3"),
			renewal(one, one, "10.0.1.4"), renewal(one, one, two),
		}, []string{one, two, "10.0.1.4", "10.0.1.3", "10.0.1.2"}},
		"a switch by a server's own machine": {[]update{
			{reply: replyFrom(one, EDS, one, two), address: netip.MustParseAddr(one), isNewServer: true},
			{reply: replyFrom(moved, EDS, moved), address: netip.MustParseAddr(moved), isNewServer: true},
		}, []string{moved, two}},
		"a name for the machine's own server, which then restarts": {[]update{
			{reply: replyFrom(name, EDS, own, two), address: netip.MustParseAddr(own), isNewServer: true},
			{reply: replyFrom(name, EDS, own)},
		}, []string{name, own, two}},
	} {
		var (
			settings Settings
			book     addressBook
		)
		for _, u := range tt.updates {
			settings, book = u.apply(settings, book, 0)
		}
		var want []string
		for _, host := range tt.want {
			want = append(want, host+":8080")
		}
		if !slices.Equal(settings.APIs(), want) {
			t.Errorf("%s: the servers are %q, want %q", title, settings.APIs(), want)
		}
		for i, host := range tt.want {
			if host == name {
				host = "127.0.0.5" // Envoy needs the address that the name led to.
			}
			if len(settings[edsSetting]) != len(want) || settings[edsSetting][i] != host+":18000" {
				t.Errorf("%s: the xDS addresses are %q, want %s at index %d", title, settings[edsSetting], host, i)
			}
		}
	}
}

func TestSilentServersCannotUseUpTheDeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		servers   []string
		wantAsked int
		wantAfter time.Duration
	}{
		"the first answers":        {[]string{"up", "up"}, 1, 0},
		"the first refuses":        {[]string{"refuses", "up"}, 2, 0},
		"the first is off":         {[]string{"off", "up"}, 2, maxHedgeDelay},
		"all but the last are off": {[]string{"off", "off", "off", "off", "up"}, 5, 800 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), QuickRenewalTimeout)
			defer cancel()
			began, asked := time.Now(), make(chan string, len(tt.servers))
			r, err := firstReply(ctx, tt.servers, func(ctx context.Context, server string) (reply, error) {
				asked <- server
				switch server {
				case "off":
					<-ctx.Done()
					return reply{}, ctx.Err()
				case "refuses":
					return reply{}, errors.New("refused")
				}
				return reply{server: server}, nil
			})
			if took := time.Since(began); err != nil || r.server != "up" || len(asked) != tt.wantAsked || took != tt.wantAfter {
				t.Errorf("%s: asked %d servers in %s (%v), want %d in %s", name, len(asked), took, err, tt.wantAsked, tt.wantAfter)
			}
		})
	}
}

func TestMachineRemembersOnlyTheAddressesThatItReplacedByItself(t *testing.T) {
	type move struct {
		to     byte
		origin addressOrigin
	}
	addr := func(n byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, n}) }
	var roaming []move
	for n := range byte(10) {
		roaming = append(roaming, move{n + 2, byReplacement})
	}
	for name, tt := range map[string]struct {
		moves    []move
		want     byte
		wantLost []byte
	}{
		"one outage":                      {[]move{{2, byReplacement}}, 2, []byte{1}},
		"two processes notice it":         {[]move{{2, byReplacement}, {2, byReplacement}}, 2, []byte{1}},
		"the first of two is back":        {[]move{{2, byReplacement}, {3, byReplacement}, {1, byReturn}}, 1, nil},
		"the second of two is back":       {[]move{{2, byReplacement}, {3, byReplacement}, {2, byReturn}}, 2, []byte{1}},
		"the user confirms the new one":   {[]move{{2, byReplacement}, {2, byUser}}, 2, nil},
		"the user chooses while it moves": {[]move{{2, byReplacement}, {3, byUser}, {1, byReturn}}, 3, nil},
		"a laptop":                        {roaming, 11, []byte{3, 4, 5, 6, 7, 8, 9, 10}},
	} {
		var book addressBook
		got := addr(1)
		for _, m := range tt.moves {
			got = book.recordMove(got, addr(m.to), m.origin)
			got = book.recordMove(got, netip.Addr{}, byUser) // This is an ordinary renewal.
		}
		if got != addr(tt.want) || !slices.EqualFunc(book.Lost, tt.wantLost, func(a netip.Addr, n byte) bool { return a == addr(n) }) {
			t.Errorf("%s: it has %s and has lost %v, want %d and %v", name, got, book.Lost, tt.want, tt.wantLost)
		}
	}
}
