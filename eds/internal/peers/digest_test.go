package peers

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestDigestHasTagsAsTheLastReleaseWritesThem(t *testing.T) {
	for _, e := range []fleet.Endpoint{
		{Canary: true},
		{Locality: fleet.Locality{Region: "süd", Zone: `"a"`}, Tags: map[string]string{}},
		{Tags: map[string]string{"b": `\`, "a": "", "B": "x y~", "\x7f": "\n\xff"}},
	} {
		want := fmt.Sprintf("%q%q%t%q", e.Locality.Region, e.Locality.Zone, e.Canary, e.Tags)
		if got := appendAttributes(nil, &registry.Endpoint{Endpoint: e}); string(got) != want {
			t.Errorf("it has %s, want %s", got, want)
		}
	}
}

func TestCachedDigestEqualsThatOfTheLastRelease(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	services := make([]registry.Service, 5)
	var cache digestCache
	for range 500 {
		i := random.IntN(len(services))
		services[i] = randomService(random, fmt.Sprint("service-", i))
		snap := new(registry.Snapshot)
		for _, s := range services {
			if s.Name != "" && random.IntN(10) > 0 {
				snap.Services = append(snap.Services, new(s))
			}
		}
		if got, want := cache.get(snap), digestOfEarlierReleases(snap); got != want {
			t.Fatalf("the digest is %s, want %s", got, want)
		}
		if len(cache.encoded) != len(snap.Services) {
			t.Fatalf("%d services are cached, want %d", len(cache.encoded), len(snap.Services))
		}
	}
}

func randomService(random *rand.Rand, name string) registry.Service {
	s := registry.Service{Name: name}
	if random.IntN(4) == 0 {
		s.Split = &registry.Split{Dropped: split.Share(random.IntN(100))}
	}
	for port := range random.UintN(4) {
		e := &registry.Endpoint{Served: random.IntN(4) > 0}
		e.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, 1}), uint16(port))
		e.Weight = random.Uint32N(3)
		if random.IntN(2) == 0 {
			e.Tags = map[string]string{"version": fmt.Sprint(random.IntN(3))}
		}
		s.Endpoints = append(s.Endpoints, e)
	}
	return s
}

// digestOfEarlierReleases hashes a whole Snapshot in the format that other servers expect.
func digestOfEarlierReleases(snap *registry.Snapshot) string {
	sum := sha256.New()
	for _, s := range snap.Services {
		if dropped := s.Dropped(); dropped > 0 {
			fmt.Fprintf(sum, "%d", dropped)
		}
		for i, e := range s.Served() {
			if i == 0 {
				fmt.Fprintf(sum, "%q", s.Name)
			}
			addr, _ := e.Addr.MarshalBinary()
			sum.Write(binary.BigEndian.AppendUint32(addr, e.Weight))
			if e.Canary || e.Locality != (fleet.Locality{}) || len(e.Tags) > 0 {
				fmt.Fprintf(sum, "%q%q%t%q", e.Locality.Region, e.Locality.Zone, e.Canary, e.Tags)
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}
