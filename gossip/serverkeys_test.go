package gossip

import (
	"crypto/ed25519"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
)

// newSignedServer returns the node of an EDS server that signs with a new key, and the line for that key.
func newSignedServer(t *testing.T) (*memberlist.Node, string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	m := fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Version: fleet.FormatVersion, Started: time.Now(), Revision: 1}
	meta, err := (&Options{Fleet: "rollcall", SigningKey: private}).encode(m)
	if err != nil {
		t.Fatal(err)
	}
	return &memberlist.Node{Name: m.ID.String(), Addr: net.IPv4(127, 0, 0, 1), Port: DefaultPort, Meta: meta},
		keyfile.EDSPublicLine(public)
}

func TestKnownServersAreVerifiedAgainWhenTheKeyFileChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		oldServer, oldKey := newSignedServer(t)
		newServer, newKey := newSignedServer(t)
		o := Options{
			Fleet: "rollcall", EDSKeyFile: filepath.Join(t.TempDir(), "eds.pub"), Logger: slog.New(slog.DiscardHandler),
		}
		write := func(content string) {
			if err := os.WriteFile(o.EDSKeyFile, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(oldKey)
		var table *memberTable
		watcher, err := o.watchEDSKeyFile(func() { table.reverifyServers() })
		if err != nil {
			t.Fatal(err)
		}
		table = newMemberTable(uuid.NewString(), o.Logger, newLogThrottle(), o.admission(&rejectionCounters{}))
		table.NotifyJoin(oldServer)
		table.NotifyJoin(newServer)
		for _, step := range []struct {
			name, content string
			want          *memberlist.Node
		}{
			{"an empty file", "", oldServer},
			{"the new key", newKey + "\n", newServer},
			{"an invalid file", "nonsense", newServer},
		} {
			write(step.content)
			watcher.Poll()
			time.Sleep(10 * time.Second)
			watcher.Poll()
			for _, m := range table.list() {
				if isTrusted := m.Role == fleet.RoleEDS; isTrusted != (m.ID.String() == step.want.Name) {
					t.Errorf("after %s, the server %s is trusted: %t; want only %s", step.name, m.ID, isTrusted, step.want.Name)
				}
			}
		}
	})
}

func TestUnreadableKeyFileIsAnErrorUnlessThereAreOtherKeys(t *testing.T) {
	o := Options{EDSKeyFile: filepath.Join(t.TempDir(), "missing"), Logger: slog.New(slog.DiscardHandler)}
	if _, err := o.watchEDSKeyFile(func() {}); err == nil {
		t.Error("without any key, every member would be trusted: want an error")
	}
	o.EDSKeys = []ed25519.PublicKey{make([]byte, ed25519.PublicKeySize)}
	if _, err := o.watchEDSKeyFile(func() {}); err != nil || len(o.trustedKeys()()) != 1 {
		t.Errorf("got the keys %v and the error %v, want Options.EDSKeys", o.trustedKeys()(), err)
	}
}
