package failure

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// With a damaged database the server refuses to start, and one line says where the database is and
// what to do. With --recover it starts and gets the overrides from the other server.
func TestDamagedDatabaseIsReportedAndRecoveredFromTheOtherServer(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	other := harness.FreeAddresses(t)
	join := []string{"--join", other.Gossip}
	p := h.AddEDS(join...)
	second := must.Get(h.StartEDSAt(other, "--join", h.Addresses.Gossip))(t)
	api := localfleet.NewAPI(other.HTTP)
	if err := second.Await(harness.Context(t), api.Ready); err != nil {
		t.Fatal(err)
	}
	overridden := func(a *localfleet.API) func(context.Context) error {
		return func(ctx context.Context) error {
			body, err := a.Expect(ctx, http.StatusOK, http.MethodGet, "/overrides", "")
			if err == nil && !strings.Contains(body, "10.1.2.3:80") {
				err = fmt.Errorf("overrides are %s", body)
			}
			return err
		}
	}
	h.Request(http.StatusOK, http.MethodPatch, "/edsservice/web/hosts/10.1.2.3:80", `{"state":"exclude","reason":"disk errors"}`)
	if err := second.Await(harness.Context(t), overridden(api)); err != nil {
		t.Fatal(err)
	}
	if err := p.Stop(harness.Context(t)); err != nil {
		t.Fatal(err)
	}
	path := harness.DatabaseOf(h)
	whole := harness.ReadFile(t, path)
	damaged := append(whole[:len(whole)/2:len(whole)/2], make([]byte, 100)...)
	if err := os.WriteFile(path, damaged, 0o600); err != nil {
		t.Fatal(err)
	}
	refuses(t, must.Get(h.StartEDS(join...))(t), path, "--recover")

	p = h.AddEDS(append(join, "--recover")...)
	if err := overridden(h.API)(t.Context()); err != nil {
		t.Errorf("ready, but %v", err)
	}
	aside, _ := filepath.Glob(path + ".damaged-*")
	if len(aside) != 1 || string(harness.ReadFile(t, aside[0])) != string(damaged) {
		t.Errorf("the damaged database is at %v", aside)
	}
	if err := p.Stop(harness.Context(t)); err != nil {
		t.Fatal(err)
	}
	h.AddEDS(join...) // and without --recover again
}

// refuses fails the test unless p soon exits with 1 after one line that contains the words.
func refuses(t *testing.T, p *localfleet.Process, words ...string) {
	t.Helper()
	select {
	case <-p.Done():
	case <-time.After(harness.Timeout):
		t.Fatalf("%s does not end", p.Name)
	}
	log := strings.TrimSpace(p.Log())
	last := log[strings.LastIndex(log, "\n")+1:]
	if p.ExitCode() != 1 || strings.Contains(log, "goroutine ") || strings.Contains(log, "level=ERROR") || !strings.HasPrefix(last, "rollcall: ") {
		t.Errorf("it ended with %d and said:\n%s", p.ExitCode(), log)
	}
	for _, word := range words {
		if !strings.Contains(last, word) {
			t.Errorf("the line does not say %q: %s", word, last)
		}
	}
}

// The disk loses the database of a running server: writes fail, everything else continues, and the
// server still stops on SIGTERM.
func TestDatabaseThatBreaksUnderTheServerStopsNeitherDiscoveryNorTheStop(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	p := h.AddEDS()
	up := h.AddUpstream()
	change := func(want int) {
		t.Helper()
		h.Request(want, http.MethodPatch, "/edsservice/web/hosts/10.1.2.3:80", `{"state":"exclude"}`)
	}
	change(http.StatusOK)
	if err := os.Truncate(harness.DatabaseOf(h), 8192); err != nil { // pages beyond the end fault when they are read, as when a disk fails
		t.Fatal(err)
	}
	h.Request(http.StatusInternalServerError, http.MethodPatch, "/edsservice/shop/hosts/10.1.2.3:80", `{"state":"exclude"}`)
	h.Request(http.StatusInternalServerError, http.MethodPatch, "/edsservice/shop/hosts/10.1.2.3:80", `{"state":"drain"}`)
	h.AwaitLogLine(p, "level=ERROR", "could not be read from disk", harness.DatabaseOf(h))
	other := h.AddUpstream()
	h.Eventually("both upstreams are served", func(ctx context.Context) error {
		got, err := h.API.Service(ctx, h.Service)
		if err == nil && len(got.Hosts) != 2 {
			err = fmt.Errorf("%d hosts", len(got.Hosts))
		}
		return err
	})
	for _, u := range []*localfleet.Upstream{up, other} {
		if err := u.Stop(harness.Context(t)); err != nil {
			t.Error(err)
		}
	}
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case <-p.Done():
	case <-time.After(25 * time.Second):
		t.Fatal("it does not end")
	}
	if log := p.Log(); p.ExitCode() > 1 || strings.Contains(log, "goroutine ") || strings.Count(log, "cannot be changed: check the disk") != 1 {
		t.Errorf("it ended with %d and said:\n%s", p.ExitCode(), log)
	}
}

func TestUnreadableRecordsAreLeftOutAndCounted(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	p := h.AddEDS()
	for _, service := range []string{"web", "shop", "mail"} {
		h.Request(http.StatusOK, http.MethodPatch, "/edsservice/"+service+"/hosts/10.1.2.3:80", `{"state":"exclude"}`)
	}
	if err := p.Stop(harness.Context(t)); err != nil {
		t.Fatal(err)
	}
	db := must.Get(bbolt.Open(harness.DatabaseOf(h), 0o600, nil))(t)
	err := db.Update(func(tx *bbolt.Tx) error {
		last, _ := tx.Bucket([]byte("audit")).Cursor().Last()
		if err := tx.Bucket([]byte("audit")).Put(last, []byte("{")); err != nil {
			return err
		}
		return tx.Bucket([]byte("overrides")).Put([]byte("shop\x0010.1.2.3:80"), []byte{0xff})
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	p = h.AddEDS()
	h.AwaitLogLine(p, "level=ERROR", "service=shop", "endpoint=10.1.2.3:80")
	for path, want := range map[string]int{"/audit": 2, "/overrides": 2} {
		if n := strings.Count(h.Request(http.StatusOK, http.MethodGet, path, ""), `"exclude"`); n != want {
			t.Errorf("GET %s has %d, want %d", path, n, want)
		}
	}
	metrics := h.Request(http.StatusOK, http.MethodGet, "/metrics", "")
	for _, kind := range []string{"audit", "override"} {
		if !strings.Contains(metrics, `rollcall_database_unreadable_records_total{kind="`+kind+`"} 1`) {
			t.Errorf("the unreadable %s is not counted", kind)
		}
	}
}
