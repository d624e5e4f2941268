// Command bench prints the predictions of package gossip/internal/model for pools of 10 to 100,000 members, which
// docs/performance.md summarises. Run it with "go run ./gossip/internal/bench". It takes about a minute.
//
// The model has no network latency, so add five to eight one-way delays to each update. It cannot show a gossip storm,
// because CPU time is free in virtual time.
//
// Push/pull limits the size of a pool. Each member regularly exchanges the whole member list, at 223 bytes per member, so
// the total traffic grows almost with the square of the pool's size. With 30,000 members, the list must travel in both
// directions within TCPTimeout. At 94,000 it exceeds memberlist's limit of 20 MiB for an encrypted message.
//
// Updates that exceed the capacity of gossip arrive late, but are not lost: new updates are sent first, and a member that
// misses one gets it with its next push/pull.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/gossip/internal/model"
)

// rumorsPerReplacement is the number of rumors (gossiped messages) that replacing one member causes: the old one
// drains, the old one leaves, and the new one joins.
const rumorsPerReplacement = 3

type bench struct {
	out io.Writer
	// The numbers of members to simulate.
	sizes []int
	meta  int // Metadata size per member, in bytes.
	// Members replaced per second.
	churn float64
}

func main() {
	sizes := flag.String("members", "10,100,300,1000,3000,10000,30000,100000", "sizes of the pool, separated by commas")
	profiles := flag.String("profiles", "lan,wan,fast", "profiles, separated by commas")
	b := bench{out: os.Stdout}
	flag.IntVar(&b.meta, "meta", 120, "bytes of metadata of a member, at most 512")
	flag.Float64Var(&b.churn, "churn", 10, "members replaced per second, for the last columns")
	flag.Parse()
	if err := b.run(*sizes, *profiles); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func (b bench) run(sizes, profiles string) error {
	for s := range strings.SplitSeq(sizes, ",") {
		n, err := strconv.Atoi(s)
		if err != nil || n < 3 {
			return fmt.Errorf("-members: %q is not a number of at least 3", s)
		}
		b.sizes = append(b.sizes, n)
	}
	for s := range strings.SplitSeq(profiles, ",") {
		profile, err := gossip.ParseProfile(s)
		if err != nil {
			return err
		}
		b.print(profile)
	}
	return nil
}

func (b bench) options(profile gossip.Profile, n int) model.Options {
	conf := profile.Config()
	conf.Label = gossip.DefaultFleet
	o := model.Options{Config: conf, Members: n, Seed: 1}
	o.RumorSize = model.CostOf(o, b.meta).AliveSize
	return o
}

// print writes two Markdown tables for a profile: how fast news spreads, and how much traffic one member sends.
func (b bench) print(profile gossip.Profile) {
	fmt.Fprintf(b.out, "\nProfile `%s`, median seconds until this share of members knows:\n\n", profile)
	fmt.Fprintf(b.out, "| members | a change: 50 %% | 99 %% | all | a join: 99 %% | all | a crash: "+
		"one EDS server | all | a change while %g members/s are replaced: 99 %% | all |\n|%s\n",
		b.churn, strings.Repeat("---|", 10))
	for _, n := range b.sizes {
		o := b.options(profile, n)
		runs := max(5, min(101, 100_000/n))
		change, join, crash := model.Median(o, runs, model.Change), model.Median(o,
			runs, model.Join), model.Median(o, runs, model.Crash)
		o.RumorRate = rumorsPerReplacement * b.churn
		busy := model.Median(o, runs, model.Change)
		fmt.Fprintf(b.out, "| %d | %s | %s | %s | %s | %s | %s | %s | %s | %s |\n", n,
			formatSeconds(change.Half), formatSeconds(change.P99), formatSeconds(change.All),
			formatSeconds(join.P99), formatSeconds(join.All), formatSeconds(crash.Observer),
			formatSeconds(crash.All), formatSeconds(busy.P99), formatSeconds(busy.All))
	}
	fmt.Fprintf(b.out, "\nProfile `%s`, what one member sends, with %d bytes of metadata:\n\n", profile, b.meta)
	fmt.Fprintf(b.out, "| members | probes: packets/s | bytes/s | push/pull: each | bytes/s | state, "+
		"KB | sends per message | message capacity/s | members/s replaced |\n|%s\n", strings.Repeat("---|", 9))
	for _, n := range b.sizes {
		o := b.options(profile, n)
		c := model.CostOf(o, b.meta)
		fmt.Fprintf(b.out, "| %d | %.1f | %.0f | %.0f s | %.0f | %.0f | %d times | %.1f | %.1f |\n",
			n, c.Packets, c.ProbeBytes,
			c.PushPullEvery, c.PushPullBytes, float64(c.StateSize)/1000,
			o.Retransmits(), o.MaxRumorRate(), o.MaxRumorRate()/rumorsPerReplacement)
	}
}

func formatSeconds(d time.Duration) string { return fmt.Sprintf("%.2f", d.Seconds()) }
