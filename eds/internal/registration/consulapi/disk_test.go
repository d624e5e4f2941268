package consulapi

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Consul's clients say each of these once.
func TestWhatIsAnsweredSurvivesACrash(t *testing.T) {
	withFixture(t, func(r *fixture) {
		for _, ask := range [][2]string{
			{"service/register", `{"Name":"web","ID":"web-1","Port":80}`},
			{"service/register", `{"Name":"web","ID":"web-1","Port":81}`},
			{"service/maintenance/web-1?enable=true", ""},
			{"service/maintenance/web-1?enable=false", ""},
			{"check/register", `{"Name":"ready","ServiceID":"web-1","TTL":"10s"}`},
			{"check/deregister/ready", ""},
			{"service/deregister/web-1", ""},
		} {
			r.put(one, ask[0], ask[1])
			restarted, err := regstore.New(regstore.Options{DB: r.disk, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			if has, want := healthy(restarted), healthy(r.store); !slices.Equal(has, want) {
				t.Errorf("after %s %s a crash leaves %q, want %q", ask[0], ask[1], has, want)
			}
		}
	})
}

func healthy(s *regstore.Store) (addrs []string) {
	for _, m := range s.Members() {
		if m.Endpoint.Health == fleet.Healthy {
			addrs = append(addrs, m.Endpoint.Addr.String())
		}
	}
	return addrs
}
