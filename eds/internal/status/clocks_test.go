package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
)

func TestWrongClockIsBlamedOnTheServerThatHasIt(t *testing.T) {
	const off = time.Minute
	address := func(i int) string { return fmt.Sprintf("10.0.0.%d:7946", i+1) }
	for name, tt := range map[string]struct {
		clocks []time.Duration
		want   []string
	}{
		"all agree":              {[]time.Duration{0, 100 * time.Millisecond, 0}, nil},
		"the first is ahead":     {[]time.Duration{off, 0, 0}, []string{"server 10.0.0.1:7946 is off by 1m0s"}},
		"the last is behind":     {[]time.Duration{0, 0, -off}, []string{"server 10.0.0.3:7946 is off by 1m0s"}},
		"two of five are wrong":  {[]time.Duration{0, off, 0, off, 0}, []string{"10.0.0.2:7946 is off", "10.0.0.4:7946 is off"}},
		"two are not a majority": {[]time.Duration{0, off}, []string{"servers 10.0.0.1:7946 and 10.0.0.2:7946 differ by 1m0s"}},
		"only the extremes differ": {
			[]time.Duration{0, 400 * time.Millisecond, 800 * time.Millisecond},
			[]string{"servers 10.0.0.1:7946 and 10.0.0.3:7946 differ by 800ms"},
		},
	} {
		var reports []Report
		for i, own := range tt.clocks {
			in := Input{Snapshot: settled(), Server: client.Server{ID: fmt.Sprint(i)}, GossipAddr: address(i)}
			for j, other := range tt.clocks {
				if j != i {
					in.Servers = append(in.Servers, observed.Server{Address: address(j), Reached: true, Agrees: true, Offset: other - own})
				}
			}
			reports = append(reports, ReportOf(in))
		}
		problems := MergeReports(reports, nil).Problems
		if len(problems) != len(tt.want) {
			t.Errorf("%s: the problems are %+v, want %q", name, problems, tt.want)
			continue
		}
		for i, want := range tt.want {
			if !strings.Contains(problems[i].Text, want) {
				t.Errorf("%s: %q lacks %q", name, problems[i].Text, want)
			}
		}
	}
}
