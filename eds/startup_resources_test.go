package eds

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/shutdown"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

func TestStartupErrorListsEveryPortAndDirectoryAlreadyInUse(t *testing.T) {
	// The ports are closed and opened again, so no other test may be given them meanwhile.
	free, err := freeport.Addresses()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	var first, second shutdown.Stopper
	acquired, err := acquire(Options{
		HTTP: netip.MustParseAddrPort(free.HTTP), XDS: netip.MustParseAddrPort(free.XDS),
		Gossip: netip.MustParseAddrPort(free.Gossip), DataDir: dir,
	}, &first, panics.Catcher{})
	if err != nil {
		t.Fatal(err)
	}
	gossip, err := listen(hostos.OS{}, "Gossip", netip.MustParseAddrPort(free.Gossip))
	if err != nil {
		t.Fatal(err)
	}
	defer gossip.Close()
	taken := Options{
		HTTP: netip.MustParseAddrPort(acquired.http.Addr().String()), XDS: netip.MustParseAddrPort(acquired.xds.Addr().String()),
		Gossip: netip.MustParseAddrPort(gossip.Addr().String()), DataDir: dir,
	}
	began := time.Now()
	_, err = acquire(taken, &second, panics.Catcher{})
	if err == nil {
		t.Fatal("acquire succeeded, want an error for the resources in use")
	}
	for _, want := range []string{"option HTTP " + taken.HTTP.String(), "option XDS " + taken.XDS.String(), "option Gossip " + taken.Gossip.String(), "option DataDir " + dir} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not mention %s: %v", want, err)
		}
	}
	if took := time.Since(began); took >= dbLockTimeout {
		t.Errorf("acquire took %s, want less than the database's lock timeout", took)
	}
	if err := first.Stop(); err != nil {
		t.Error(err)
	}
	if err := gossip.Close(); err != nil {
		t.Error(err)
	}
	if err := second.Stop(); err != nil {
		t.Error(err)
	}
	if _, err := acquire(taken, &second, panics.Catcher{}); err != nil {
		t.Errorf("acquire failed after the first server released its resources: %v", err)
	}
	if err := second.Stop(); err != nil {
		t.Error(err)
	}
}
