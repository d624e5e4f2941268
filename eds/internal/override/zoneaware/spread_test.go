package zoneaware

import (
	"strings"
	"testing"
)

func TestRoutingDescriptionListsTheZonesThatReceiveSpilloverTraffic(t *testing.T) {
	for _, tt := range []struct {
		scope  Scope
		client string
		groups []string
		want   string
	}{
		{Zone, "eu/a", []string{"eu/a 4", "eu/b 10", "us/a 10"}, ""},
		{Zone, "eu/a", []string{"eu/a 2", "eu/b 10", "eu/c 10"}, "zone eu/a keeps 54 % of its requests, the rest goes to b, c"},
		{Zone, "eu/a", []string{"eu/b 10", "us/a 10"}, "zone eu/a has no endpoint in service, its requests go to b"},
		{Zone, "eu/a", []string{"eu/b 1", "eu/c 1", "eu/d 1", "eu/e 1", "eu/f 1"}, "zone eu/a has no endpoint in service, its requests go to b, c, d, 2 more"},
		{Zone, "/a", []string{"/a 1", "/b 1"}, "zone a keeps 50 % of its requests, the rest goes to b"},
		{Region, "eu/a", []string{"eu/a 1", "eu/b 1", "us/a 18"}, "region eu keeps 40 % of its requests, the rest goes to us/a"},
		{Off, "eu/a", []string{"eu/a 1", "eu/b 1"}, ""},
	} {
		c := Client{Scope: tt.scope}
		c.Region, c.Zone, _ = strings.Cut(tt.client, "/")
		if got := c.DescribeSpread(groups(t, tt.groups...)); got != tt.want {
			t.Errorf("%s among %v: %q, want %q", tt.client, tt.groups, got, tt.want)
		}
	}
}
