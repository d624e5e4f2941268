package sitecerts

import (
	"crypto/x509"
	"errors"
	"math/big"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Record{}, PeerResponse{}, sitekeys.Request{}, sitekeys.Response{})
}

func TestOnlyPublicRoutesToDomainNamesGetACertificate(t *testing.T) {
	rule := func(host, prefix string, source route.Source) route.Rule {
		return route.Rule{Host: host, Prefix: prefix, Source: source}
	}
	table := &route.Table{
		Rules: []route.Rule{rule("internal.example.org", "/", route.Operator)},
		Public: &route.Table{Rules: []route.Rule{
			rule("shop.example.org", "/api", route.Policy), rule("shop.example.org", "/", route.Operator),
			rule("wiki.internal", "/", route.Signed), rule("billing.example.org", "/", route.ServiceName),
			rule("*.example.org", "/", route.Operator), rule("192.0.2.1", "/", route.Operator),
			rule("shop", "/", route.Operator), rule("a_b.example.org", "/", route.Operator),
		}},
	}
	for directory, want := range map[string][]string{
		"https://ca.test/dir":                            {"shop.example.org", "wiki.internal"},
		"https://acme-v02.api.letsencrypt.org/directory": {"shop.example.org"},
	} {
		if got := certifiableHosts(table, directory); !slices.Equal(got, want) {
			t.Errorf("with %s, the hosts are %q, want %q", directory, got, want)
		}
	}
}

func TestRenewalTimeFollowsTheLifetimeAndTheWindow(t *testing.T) {
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	window := func(from, to time.Duration) Window { return Window{start.Add(from), start.Add(to)} }
	for name, test := range map[string]struct {
		lifetime time.Duration
		window   Window
		from, to time.Duration
	}{
		"90 days":               {90 * day, Window{}, 60 * day, 60 * day},
		"6 days":                {6 * day, Window{}, 3 * day, 3 * day},
		"a window":              {90 * day, window(50*day, 52*day), 50 * day, 52 * day},
		"a window after expiry": {80 * day, window(100*day, 101*day), 60 * day, 60 * day},
		"a window before issue": {90 * day, window(-2*day, -day), 10 * time.Minute, 10 * time.Minute},
	} {
		c := &Certificate{leaf: &x509.Certificate{SerialNumber: big.NewInt(7), NotBefore: start, NotAfter: start.Add(test.lifetime)}}
		c.IssuedAt = start
		if got := renewalTime(c, test.window).Sub(start); got < test.from || got > test.to {
			t.Errorf("%s: the renewal is after %s, want %s to %s", name, got, test.from, test.to)
		}
	}
}

func TestAttemptFromAWrongClockDoesNotBlockTheHost(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	future := now.AddDate(5, 0, 0)
	for _, phase := range []Phase{phaseOrdering, phaseFailed, phaseUnavailable} {
		in := hostInput{now: now, check: &CheckResult{},
			Attempt: &Attempt{Phase: phase, At: future, Failures: 4, Recent: slices.Repeat([]time.Time{future}, 4)}}
		if !in.isReady() {
			t.Errorf("in the phase %s, the host waits until %s", phase, in.allowedAt())
		}
	}
}

func TestChangingDNSAnswersDoNotDefeatTheBackoff(t *testing.T) {
	const days = 20
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	// The check passes behind a CDN, where a CAA record can still make every order fail.
	for _, problem := range []string{"port 80 does not answer", ""} {
		for _, period := range []time.Duration{time.Minute, 30 * time.Minute, 3 * time.Hour, 30 * time.Hour} {
			var in hostInput
			for elapsed := time.Duration(0); elapsed < days*day; elapsed += 5 * time.Minute {
				n := elapsed / period
				in.now = start.Add(elapsed)
				in.check = &CheckResult{Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)})}, Problem: problem}
				if in.isReady() {
					in.Attempt = in.failure(in.claim("a"), errors.New("refused"), in.now)
				}
			}
			if got := in.Attempt.Failures; got < days || got > 5*days {
				t.Errorf("with a new address every %s and the problem %q, %d orders fail in %d days", period, problem, got, days)
			}
		}
	}
}

func TestRecordsMergeToTheSameResultInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		moment := rapid.Map(rapid.Int64Range(1, 3), func(n int64) time.Time { return time.Unix(n, 0) })
		var records []Record
		for _, server := range []string{"a", "b", "c", "d"} {
			var r Record
			if rapid.Bool().Draw(t, "has a certificate") {
				r.Certificate = &Certificate{Chain: server, IssuedAt: moment.Draw(t, "issued")}
			}
			if rapid.Bool().Draw(t, "has an attempt") {
				r.Attempt = &Attempt{
					Server: server, Replaces: moment.Draw(t, "replaces"), At: moment.Draw(t, "at"), Seq: rapid.IntRange(1, 2).Draw(t, "seq"),
				}
			}
			records = append(records, r)
		}
		mergeAll := func(records []Record) (merged Record) {
			for _, r := range records {
				merged = merged.merge(r)
			}
			return merged
		}
		if a, b := mergeAll(records), mergeAll(rapid.Permutation(records).Draw(t, "order")); a != b {
			t.Errorf("the results are %+v and %+v", a, b)
		}
	})
}
