package failure

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Each copy of a real database is damaged in another way. The server starts, or refuses with a
// one-line error; with --recover it always starts.
func TestReleaseDamagedDatabasesNeverCrashTheServer(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	p := h.AddEDS()
	for i := range 150 {
		h.Request(http.StatusOK, http.MethodPatch, fmt.Sprintf("/edsservice/web-%d/hosts/10.1.2.3:80", i),
			`{"state":"exclude","reason":"`+strings.Repeat("x", i*6)+`"}`)
	}
	if err := p.Stop(harness.Context(t)); err != nil {
		t.Fatal(err)
	}
	whole := harness.ReadFile(t, harness.DatabaseOf(h))
	refused := 0
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if damagedCopy(t, h, damagePages(whole, seed)) {
				refused++
			}
		})
	}
	t.Logf("%d of 40 were refused", refused)
	if refused < 10 {
		t.Errorf("%d were refused: the damage is too small to test anything", refused)
	}
}

// damagePages returns a copy that is truncated, or has a page that is zeroed, has a changed header,
// is overwritten, or is replaced by another page.
func damagePages(whole []byte, seed uint64) []byte {
	b := bytes.Clone(whole)
	r := rand.New(rand.NewPCG(seed, 7))
	pages := len(b) / 4096
	page := 4096 * r.IntN(pages)
	if seed < 20 {
		page = 4096 * int(seed/5) // the headers and the first pages
	}
	switch seed % 5 {
	case 0:
		return b[:r.IntN(len(b))]
	case 1:
		clear(b[page : page+4096])
	case 2:
		b[page+r.IntN(80)] ^= 1 << r.IntN(8)
	case 3:
		for i := range 16 {
			b[page+i] = byte(r.IntN(4))
		}
	case 4:
		copy(b[page:page+4096], whole[4096*r.IntN(pages):])
	}
	return b
}

// damagedCopy starts a server on b, and reports whether it refused.
func damagedCopy(t *testing.T, h *harness.Fleet, b []byte) (refused bool) {
	addrs := harness.FreeAddresses(t)
	_, port, _ := strings.Cut(addrs.HTTP, ":")
	dir := filepath.Join(h.Dir, "eds-"+port)
	path := filepath.Join(dir, "rollcall.db")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	api := localfleet.NewAPI(addrs.HTTP)
	p := must.Get(h.StartEDSAt(addrs, "--fleet", testfleet.UniquePoolName()))(t)
	deadline := time.Now().Add(harness.Timeout)
	for api.Ready(harness.ContextFor(t, time.Second)) != nil {
		select {
		case <-p.Done():
			refuses(t, p, path, "--recover")
			refused = true
		case <-time.After(20 * time.Millisecond):
		}
		if refused {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("it neither starts nor ends")
		}
	}
	if refused {
		p = must.Get(h.StartEDSAt(addrs, "--fleet", testfleet.UniquePoolName(), "--recover"))(t)
		if err := p.Await(harness.Context(t), api.Ready); err != nil {
			t.Fatal(err)
		}
	}
	for _, ask := range [][2]string{{http.MethodGet, "/audit?limit=1000"}, {http.MethodGet, "/overrides"}} {
		if _, err := api.Expect(harness.Context(t), http.StatusOK, ask[0], ask[1], ""); err != nil {
			t.Error(err)
		}
	}
	if _, err := api.Expect(harness.Context(t), http.StatusOK, http.MethodPatch, "/edsservice/new/hosts/10.1.2.3:80", `{"state":"drain"}`); err != nil {
		t.Error(err)
	}
	if err := p.Stop(harness.Context(t)); err != nil {
		t.Error(err)
	}
	if strings.Contains(p.Log(), "goroutine ") {
		t.Errorf("it said:\n%s", p.Log())
	}
	return refused
}
