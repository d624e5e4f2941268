package status

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func writeCertificate(t *testing.T, dir string, leaf certs.Leaf) {
	chain, key, err := must.Get(certs.NewCA("test", time.Hour))(t).Issue(leaf)
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "fullchain.pem"), chain, 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "privkey.pem"), key, 0o600))
}

func TestReleaseWrongAndExpiredCertificatesGetTheirOwnAdvice(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "openssl", "openssl")
	f := newSiteFleet(t)
	f.listInDNS("shop")
	f.startServer(checkingServer, "--ip "+checkingServer)
	f.addEnvoy("rollcall", stayingEdge, "edge-1")
	f.StartOn(checkingServer, "rollcall upstream -p 8081 --service shop")
	f.AwaitOutput(checkingServer, "rollcall route set shop.example.test shop", "shop")
	f.awaitSites(checkingServer, "shop up up not_watched")

	// A router begins to answer at the second address, with its own certificate.
	writeCertificate(t, f.dir, certs.Leaf{Hosts: []string{"router.test"}})
	f.StartOn(leavingEdge, "openssl s_server -www -4 -port 443 -cert "+f.dir+"/fullchain.pem -key "+f.dir+"/privkey.pem")
	f.awaitSites(checkingServer, "shop degraded up down")
	dismiss := "rollcall dismiss address_down " + f.Addr(leavingEdge)
	f.AwaitOutput(checkingServer, "rollcall status || true", dismiss)
	f.RequireResult(checkingServer, "rollcall status", "is for another name", "take it out of DNS", "exit code 5")
	f.Script(checkingServer, dismiss)
	f.AwaitOutput(checkingServer, "rollcall status", "all is well")

	own := filepath.Join(f.certDir, "example.test")
	writeCertificate(t, own, certs.Leaf{Hosts: []string{"*.example.test"}, Validity: 30 * time.Second})
	f.awaitSites(checkingServer, "shop down down down")
	f.AwaitOutput(checkingServer, "rollcall status || true", "has been down")
	status := f.RequireResult(checkingServer, "rollcall status", "has expired", "renew Envoy's certificate file", "exit code 5")
	t.Log(status)
	if strings.Contains(status, "out of DNS") || strings.Contains(status, "route rm") {
		t.Error("the advice would prevent a renewal")
	}

	writeCertificate(t, own, certs.Leaf{Hosts: []string{"*.example.test"}})
	f.awaitSites(checkingServer, "shop degraded up down")
	f.AwaitOutput(checkingServer, "rollcall status", "all is well")
}
