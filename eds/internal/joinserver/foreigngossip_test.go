package joinserver

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyPersistentGossipOfUnknownMachinesIsReportedInANewFleet(t *testing.T) {
	self, sender := netip.MustParseAddr("10.0.0.5"), netip.MustParseAddr("10.0.0.6")
	for name, c := range map[string]struct {
		messages          int
		interval, silence time.Duration
		fleetAge          time.Duration
		machine           Machine
		isReported        bool
	}{
		"a member of another fleet":   {messages: 10, interval: 5 * time.Second, isReported: true},
		"a burst":                     {messages: 1000, interval: time.Millisecond},
		"occasional packets":          {messages: 10, interval: 10 * time.Minute},
		"a sender that has stopped":   {messages: 10, interval: 5 * time.Second, silence: 5 * time.Minute},
		"an established fleet":        {messages: 10, interval: 5 * time.Second, fleetAge: day},
		"a revoked machine":           {messages: 10, interval: 5 * time.Second, machine: Machine{Address: sender, RevokedAt: time.Now()}},
		"a machine's further address": {messages: 10, interval: 5 * time.Second, machine: Machine{Addresses: []netip.Addr{sender}}},
		"another fleet on this machine": {
			messages: 10, interval: 5 * time.Second, machine: Machine{Address: self, Addresses: []netip.Addr{sender}}, isReported: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				foundedAt := time.Now().Add(-c.fleetAge)
				var f ForeignGossip
				for range c.messages {
					time.Sleep(c.interval)
					f.Observe(sender)
				}
				time.Sleep(c.silence)
				senders := f.UnknownSenders(time.Now(), foundedAt, self, func() []Machine { return []Machine{c.machine} })
				if (len(senders) > 0) != c.isReported {
					t.Errorf("the unknown senders are %v", senders)
				}
			})
		})
	}
}
