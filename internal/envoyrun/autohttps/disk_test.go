package autohttps

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestCertificatesThatEarlierReleasesSavedAreLoaded(t *testing.T) {
	installations, err := filepath.Glob("../../../compat/installations/*/envoy/https")
	if err != nil || len(installations) == 0 {
		t.Fatalf("found no recorded installation: %v", err)
	}
	for _, recorded := range installations {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(recorded)); err != nil {
			t.Fatal(err)
		}
		keeper, err := Open(Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		var hosts []string
		for _, certificate := range keeper.Certificates() {
			hosts = append(hosts, certificate.Host)
		}
		slices.Sort(hosts)
		if want := []string{"example.org", "shop.example.org"}; !slices.Equal(hosts, want) {
			t.Errorf("%s has certificates for %q, want %q", recorded, hosts, want)
		}
	}
}
