package model

import (
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func options(n int) Options {
	c := memberlist.DefaultLANConfig()
	c.Label = "rollcall"
	return Options{Config: c, Members: n, Seed: 1}
}

func TestTheSameSeedGivesTheSameTimes(t *testing.T) {
	for name, f := range map[string]func(Options) Times{"change": Change, "join": Join, "crash": Crash} {
		a, b := options(50), options(50)
		if f(a) != f(b) {
			t.Errorf("%s: the same seed gives %v and %v", name, f(a), f(b))
		}
		if b.Seed++; f(a) == f(b) {
			t.Errorf("%s: another seed gives the same times, %v", name, f(a))
		}
	}
}

func TestPercentilesOfPropagationTimeAreOrdered(t *testing.T) {
	for _, n := range []int{3, 10, 300} {
		for name, f := range map[string]func(Options) Times{"change": Change, "join": Join, "crash": Crash} {
			got := f(options(n))
			if got.Half > got.P99 || got.P99 > got.All || got.Observer > got.All || got.All <= 0 || got.All >= maxSimulatedTime {
				t.Errorf("%s in a pool of %d: %v", name, n, got)
			}
		}
	}
}

func TestCrashIsNotDetectedBeforeTheSuspicionTimeout(t *testing.T) {
	o := options(100)
	least := o.Config.ProbeInterval + time.Duration(o.Config.SuspicionMult)*2*o.Config.ProbeInterval
	for range 20 {
		if got := Crash(o); got.Half < least {
			t.Errorf("half of the members detect the crash after %s, want at least %s", got.Half, least)
		}
		o.Seed++
	}
}

func TestOverloadedGossipFallsBackToPushPull(t *testing.T) {
	o := options(1000)
	quiet := Median(o, 5, Change)
	o.RumorSize, o.RumorRate = 180, 10*Options{Config: o.Config, Members: 1000, RumorSize: 180}.MaxRumorRate()
	if busy := Median(o, 5, Change); busy.All < 4*quiet.All {
		t.Errorf("a change spreads in %s when idle and in %s at ten times the capacity, want at least four times as long", quiet.All, busy.All)
	}
}

func TestRetransmissionsAndPushPullFollowMemberlist(t *testing.T) {
	for _, c := range []struct {
		members, sends int
		every          time.Duration
	}{{9, 4, 30 * time.Second}, {32, 8, 30 * time.Second}, {33, 8, 60 * time.Second}, {1000, 16, 180 * time.Second}} {
		o := options(c.members)
		if o.Retransmits() != c.sends || o.pushPullInterval() != c.every {
			t.Errorf("%d members: %d retransmissions and a push/pull every %s, want %d and %s", c.members, o.Retransmits(), o.pushPullInterval(), c.sends, c.every)
		}
	}
}
