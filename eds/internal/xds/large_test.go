//go:build !race || long

package xds

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

func TestSubscriptionTo100000NamesIsRefusedAndKeepsNoMemory(t *testing.T) {
	names := make([]string, 100_000)
	for i := range names {
		names[i] = fmt.Sprintf("service-%d", i)
	}
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			var refused refusalCounter
			s := start(t, Options{Refused: refused.add})
			s.Update(settled(service("mine", "10.0.0.1:80")))
			c := open(t, s.conn)
			c.subscribe(names...)
			expectStreamError(t, c, codes.InvalidArgument, "at most 10000 are allowed")
			for deadline := time.Now().Add(patience); len(s.ledger.Clients()) > 0 && time.Now().Before(deadline); {
				time.Sleep(time.Millisecond) // This paces the poll.
			}
			entries, _ := s.cache.Size()
			if entries > 1 || len(s.ledger.Clients()) > 0 || refused.of(refusedNameLimit) != 1 {
				t.Errorf("got %d cache entries, %d clients and %d refusals, want at most 1, 0 and 1",
					entries, len(s.ledger.Clients()), refused.of(refusedNameLimit))
			}
		})
	}
}

func TestRemovingHundredsOfEndpointsAtOnceTakesOnlyTwoResponses(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(largeService(500, 1), service("web", hostA, hostB)))
		c := open()
		c.subscribe("crowd", "web")
		r, err := c.recv()
		must(t, err)
		c.ack(r)
		s.eventually(t, "the first response is acknowledged", acked("crowd"))
		s.Update(settled(service("crowd", hostC)))
		r, err = c.recv()
		must(t, err)
		var leaving int
		for _, h := range slices.Concat(r.hosts["crowd"], r.hosts["web"]) {
			if strings.HasSuffix(h, " leaves") {
				leaving++
			}
		}
		if leaving != 502 {
			t.Fatalf("%d endpoints are leaving, want 502", leaving)
		}
		c.ack(r)
		next(t, c, "3", "crowd: "+hostC, "web:")
	})
}

func TestPartlyReceivedGRPCMessagesCountTowardsTheMemoryLimitUntilComplete(t *testing.T) {
	const large = 100_000
	part := append(messagePrefix(large), make([]byte, 10_000)...)
	for name, tt := range map[string]struct {
		write func(*http2.Framer)
		want  int64
	}{
		"partial small message": {func(f *http2.Framer) { _ = f.WriteData(1, false, append(messagePrefix(100), make([]byte, 50)...)) }, 50},
		"partial large message": {func(f *http2.Framer) { _ = f.WriteData(1, false, part) }, 10_000},
		"partial messages on two streams": {func(f *http2.Framer) {
			_, _ = f.WriteData(1, false, part), f.WriteData(3, false, part)
			_ = f.WriteData(1, false, make([]byte, 5))
		}, 20_005},
		"message prefix split across frames": {func(f *http2.Framer) {
			for i := range part {
				_ = f.WriteData(1, false, part[i:i+1])
			}
		}, 10_000},
		"padding uses no budget": {func(f *http2.Framer) { _ = f.WriteDataPadded(1, false, part, make([]byte, 200)) }, 10_000},
		"complete message uses no budget": {func(f *http2.Framer) {
			_ = f.WriteData(1, false, part)
			for left := large - 10_000; left > 0; left -= 15_000 {
				_ = f.WriteData(1, false, make([]byte, 15_000))
			}
		}, 0},
		"second message in the same frame": {func(f *http2.Framer) {
			_ = f.WriteData(1, false, append(append(messagePrefix(7), make([]byte, 7)...), part...))
		}, 10_000},
		"closed stream uses no budget":  {func(f *http2.Framer) { _ = f.WriteData(1, true, part) }, 0},
		"reset stream uses no budget":   {func(f *http2.Framer) { _, _ = f.WriteData(1, false, part), f.WriteRSTStream(1, http2.ErrCodeCancel) }, 0},
		"other frame types are skipped": {func(f *http2.Framer) { _, _ = f.WritePing(false, [8]byte{}), f.WriteData(5, false, part) }, 10_000},
		"empty frame":                   {func(f *http2.Framer) { _, _ = f.WriteData(1, false, part), f.WriteData(1, false, nil) }, 10_000},
		"frame with only padding":       {func(f *http2.Framer) { _ = f.WriteDataPadded(1, false, nil, make([]byte, 9)) }, 0},
		"empty message":                 {func(f *http2.Framer) { _ = f.WriteData(1, false, messagePrefix(0)) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			all := clientFrames(t, tt.write)
			for _, most := range []int{1, 7, 100, len(all)} {
				m := newMeteredConn(readerConn{r: bytes.NewReader(all)}, fairsem.New(fairsem.Options{Total: 1 << 20, MaxWaiters: 10}), func() {})
				var got bytes.Buffer
				if _, err := io.CopyBuffer(&got, struct{ io.Reader }{m}, make([]byte, most)); err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(got.Bytes(), all) {
					t.Error("the bytes read differ from the bytes sent")
				}
				if m.reserved != tt.want {
					t.Errorf("%d bytes are reserved, want %d", m.reserved, tt.want)
				}
				must(t, m.Close())
				if m.reserved != 0 {
					t.Error("bytes are still reserved after Close, want none")
				}
			}
		})
	}
}

// A client may report as many localities as fit in a message, for a service with thousands of endpoints.
func TestUnknownLocalitiesAreDroppedQuicklyFromAHugeLoadReport(t *testing.T) {
	many := registry.Service{Name: "web", Endpoints: make([]*registry.Endpoint, 10_000)}
	for i := range many.Endpoints {
		many.Endpoints[i] = &registry.Endpoint{}
	}
	many.Endpoints[0].Locality.Zone = "a"
	s := start(t, Options{})
	s.Update(settled(many))
	report := loadstats.ServiceReport{Name: "web", Targets: make([]loadstats.TargetCount, maxReportEntries)}
	report.Targets[0].Locality.Zone = "a"
	for i := range report.Targets[1:] {
		report.Targets[1+i].Locality.Zone = strconv.Itoa(i)
	}
	least := time.Hour
	for range 5 { // A single run may be slow on a busy machine.
		one := report
		one.Targets = slices.Clone(report.Targets) // filterReport modifies the slice.
		began := time.Now()
		if known := s.filterReport("", []loadstats.ServiceReport{one}); len(known) != 1 || len(known[0].Targets) != 1 {
			t.Errorf("the filtered report is %+v, want one service with one locality", known)
		}
		least = min(least, time.Since(began))
	}
	if least > 500*time.Millisecond {
		t.Errorf("the fastest run took %s, want at most 500ms", least)
	}
}
