package joinclient_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// The server calls every machine "web", as it would give a rebuilt machine a suffix.
func TestMachineKeepsTheNameThatItAskedFor(t *testing.T) {
	hostName, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		asked     string
		addresses string // If not empty, it replaces addresses.json after the join.
		isExpired bool
		want      string
	}{
		"it asks for a name":          {asked: "shelf", want: "shelf"},
		"it asks for none":            {want: hostName},
		"it asks for an invalid name": {asked: "a\tb", want: hostName},
		"its host name has changed":   {addresses: `{"agent_name":"earlier"}`, want: "earlier"},
		"it joined with 0.7.0":        {asked: "shelf", addresses: `{}`, want: hostName},
		"its certificate is replaced": {asked: "shelf", isExpired: true, want: "shelf"},
	} {
		t.Run(name, func(t *testing.T) {
			s, dir := newServer(t), newDir(t)
			if tt.isExpired {
				s.Backdate(100 * 24 * time.Hour)
			}
			options := joinclient.Options{Server: s.Addr, Token: s.CA.Token(), Name: tt.asked}
			if _, err := dir.Join(t.Context(), options); err != nil {
				t.Fatal(err)
			}
			if tt.isExpired {
				s.Backdate(0)
				options.Name = ""
				if _, err := dir.Join(t.Context(), options); err != nil {
					t.Fatal(err)
				}
			}
			if tt.addresses != "" {
				if err := os.WriteFile(filepath.Join(string(dir), "addresses.json"), []byte(tt.addresses), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := dir.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got, err := dir.AgentName(); got != tt.want || err != nil {
				t.Errorf("its agent is called %q (%v), want %q", got, err, tt.want)
			}
		})
	}
}

func TestExpiredMachineAsksForItsSavedName(t *testing.T) {
	s := newServer(t)
	s.Backdate(100 * 24 * time.Hour)
	dir := joinedTo(t, s)
	if _, err := dir.Join(t.Context(), joinclient.Options{Server: s.Addr, Token: s.CA.Token()}); err != nil {
		t.Fatal(err)
	}
	if requests, _ := s.Requests(); requests[1].Name != "web" {
		t.Errorf("it asks for the name %q, want web", requests[1].Name)
	}
}
