package aperture_test

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/aperture"
)

// service returns endpoints with consecutive addresses, in groups of the given sizes.
func service(sizes ...int) (list []aperture.Endpoint) {
	for g, size := range sizes {
		for range size {
			n := len(list)
			addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(n >> 10), byte(n >> 2)}), uint16(8080+n%4))
			list = append(list, aperture.Endpoint{Addr: addr, Group: g, Weight: 1})
		}
	}
	return list
}

func client(i int) aperture.Client {
	return aperture.ClientOf(fmt.Sprint("envoy-", i), netip.MustParseAddr("10.1.0.1"))
}

func addresses(list []aperture.Endpoint, part []int32) []netip.AddrPort {
	addrs := make([]netip.AddrPort, len(part))
	for n, i := range part {
		addrs[n] = list[i].Addr
	}
	return addrs
}

// spread returns each endpoint's number of clients, and its expected requests if every client sends one request.
func spread(list []aperture.Endpoint, size, clients int) (has []int, requests []float64) {
	l := aperture.NewLayout(list, size)
	has, requests = make([]int, len(list)), make([]float64, len(list))
	for c := range clients {
		part, sum := l.Part(client(c)), 0.0
		for _, i := range part {
			sum += float64(l.Weight(int(i), list[i].Weight))
		}
		for _, i := range part {
			has[i]++
			requests[i] += float64(l.Weight(int(i), list[i].Weight)) / sum
		}
	}
	return has, requests
}

func TestBusiestEndpointGetsAtMost50PercentMoreThanTheAverageLoad(t *testing.T) {
	has, _ := spread(service(3334, 3333, 3333), 1000, 1000)
	if most := slices.Max(has); most > 150 {
		t.Errorf("an endpoint has %d clients, want at most 150 with an average of 100", most)
	}
	_, requests := spread(service(6000, 3960, 30, 9, 1), 1000, 1000)
	if least, most := slices.Min(requests), slices.Max(requests); least < 0.05 || most > 0.15 {
		t.Errorf("endpoints get %.3f to %.3f requests, want 0.05 to 0.15", least, most)
	}
}

func TestRemovingAnEndpointChangesOnlyTheSubsetsThatContainedIt(t *testing.T) {
	all := service(3334, 3333, 3333)
	before := aperture.NewLayout(all, 1000)
	for _, gone := range []int{0, 5000, 9999} {
		rest := slices.Delete(slices.Clone(all), gone, gone+1)
		after, affected := aperture.NewLayout(rest, 1000), 0
		for c := range 200 {
			had, has := addresses(all, before.Part(client(c))), addresses(rest, after.Part(client(c)))
			at := slices.Index(had, all[gone].Addr)
			if at >= 0 {
				had, affected = slices.Delete(had, at, at+1), affected+1
				has = slices.DeleteFunc(has, func(addr netip.AddrPort) bool {
					_, stays := slices.BinarySearchFunc(had, addr, netip.AddrPort.Compare)
					return !stays
				})
			}
			if !slices.Equal(had, has) {
				t.Fatalf("the subset of client %d changed by more than replacing the removed endpoint", c)
			}
		}
		if affected == 0 || affected > 40 {
			t.Errorf("the removal affects %d of 200 clients, want about 20", affected)
		}
	}
}

func TestEverySubsetPreservesTheTrafficShareOfEachEndpointGroup(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sizes := rapid.SliceOfN(rapid.IntRange(1, 400), 1, 6).Draw(t, "groups")
		list, weights := service(sizes...), rapid.SliceOfN(rapid.Uint32Range(1, 1000), len(sizes), len(sizes)).Draw(t, "weights")
		total := 0.0
		for i := range list {
			list[i].Weight = weights[list[i].Group]
			total += float64(list[i].Weight)
		}
		size, c := rapid.IntRange(max(3, len(list)/20), len(list)+3).Draw(t, "size"), client(rapid.Int().Draw(t, "client"))
		l := aperture.NewLayout(list, size)
		part := l.Part(c)
		if least := min(size, len(list)); len(part) < least || len(part) > least+least/49+3*len(sizes) {
			t.Fatalf("the subset has %d endpoints, want about %d", len(part), least)
		}
		counts, shares, sum := make([]int, len(sizes)), make([]float64, len(sizes)), 0.0
		for _, i := range part {
			w := float64(l.Weight(int(i), list[i].Weight))
			counts[list[i].Group]++
			shares[list[i].Group], sum = shares[list[i].Group]+w, sum+w
		}
		for g, n := range sizes {
			share, want := shares[g]/sum, float64(n)*float64(weights[g])/total
			if counts[g] < min(3, n) || math.Abs(share/want-1) > 0.07 {
				t.Errorf("group %d has %d endpoints and %.4f of the requests, want %.4f", g, counts[g], share, want)
			}
		}
		if larger := aperture.NewLayout(list, 2*size).Part(c); slices.ContainsFunc(part, func(i int32) bool { return !slices.Contains(larger, i) }) {
			t.Error("a larger subset lacks an endpoint of the smaller subset")
		}
	})
}

// EDS servers of different releases must choose the same subset.
func TestSubsetIsDeterminedByClientIdentityAndEndpointAddresses(t *testing.T) {
	list := service(100)
	if got, want := aperture.NewLayout(list, 5).Part(client(1)), []int32{21, 23, 35, 74, 99}; !slices.Equal(got, want) {
		t.Errorf("the subset is %v, want %v", got, want)
	}
	if client(1) == aperture.ClientOf("envoy-1", netip.MustParseAddr("10.1.0.2")) {
		t.Error("Envoys with the same node ID on two machines have the same identity, want different identities")
	}
}

func TestEndpointBeingRemovedDoesNotCountTowardsTheSubsetSize(t *testing.T) {
	list := service(100)
	had := aperture.NewLayout(list, 10).Part(client(1))
	list[had[0]].Leaving = true
	if has := aperture.NewLayout(list, 10).Part(client(1)); len(has) != 11 || !slices.Contains(has, had[0]) {
		t.Errorf("the subset is %v and was %v, want the leaving endpoint and ten healthy endpoints", has, had)
	}
	for _, i := range had {
		list[i].Leaving = true
	}
	if has := aperture.NewLayout(list, 10).Part(client(1)); len(has) != 10 || slices.Contains(has, had[0]) {
		t.Errorf("the subset is %v and was %v, want no leaving endpoints, because they would make up half of it",
			has, had)
	}
}

func TestSumOfSubsetWeightsFitsInAnInt32(t *testing.T) {
	list := service(9999, 1)
	for i := range list {
		list[i].Weight = math.MaxUint16
	}
	l, sum := aperture.NewLayout(list, 9000), uint64(0)
	for _, i := range l.Part(client(1)) {
		sum += uint64(l.Weight(int(i), list[i].Weight))
	}
	if sum > math.MaxInt32 {
		t.Errorf("the weights add up to %d, want at most MaxInt32", sum)
	}
}

func populationOf(clients int) *aperture.Population {
	c := new(aperture.Population)
	for i := range clients {
		c.Join(client(i))
	}
	return c
}

func TestSubsetsAreEnlargedSoThatEachEndpointHasAtLeastTwentyClients(t *testing.T) {
	list := service(2000)
	for clients, want := range map[int]int{1: 0, 20: 0, 50: 1520, 100: 1013, 300: 300, 500: 200, 1000: 200} {
		size := populationOf(clients).PartSize(200, len(list))
		if size != want {
			t.Errorf("each of %d clients has %d endpoints, want %d", clients, size, want)
		}
		if size == 0 {
			continue
		}
		if has, _ := spread(list, size, clients); slices.Min(has) < 20 {
			t.Errorf("an endpoint has %d of %d clients, want at least 20", slices.Min(has), clients)
		}
	}
}

func TestSubsettingIsDisabledWhenMostClientsShareOneIdentity(t *testing.T) {
	c := populationOf(100)
	for range 900 {
		c.Join(client(0))
	}
	if size := c.PartSize(1000, 10_000); size != 0 {
		t.Errorf("the subset size is %d, want 0, which means all endpoints", size)
	}
}

func TestFlappingClientChangesTheSubsetSizeAtMostOnce(t *testing.T) {
	for clients := 20; clients < 600; clients++ {
		c := populationOf(clients)
		last, changes := c.PartSize(1000, 10_000), 0
		for i := range 6 {
			if i%2 == 0 {
				c.Leave(client(0))
			} else {
				c.Join(client(0))
			}
			if size := c.PartSize(1000, 10_000); size != last {
				last, changes = size, changes+1
			}
		}
		if changes > 1 {
			t.Errorf("with %d clients, the subset size changed %d times, want at most once", clients, changes)
		}
	}
}

func BenchmarkPart(b *testing.B) {
	l, c := aperture.NewLayout(service(3334, 3333, 3333), 1000), client(1)
	for b.Loop() {
		l.Part(c)
	}
}
