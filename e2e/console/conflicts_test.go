package console

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Each dialog is opened, another operator changes what it is about, and the dialog is confirmed.
func TestNoDialogChangesWhatAnotherOperatorHasSetMeanwhile(t *testing.T) {
	harness.Parallel(t)
	h, c, first, _ := openTwoVersions(t)
	refuses := func(button, change string, command ...string) {
		t.Helper()
		c.AwaitPreview()
		h.Rollcall(append(command, "--actor", "bob")...)
		stored := h.Request(http.StatusOK, http.MethodGet, "/audit", "")
		c.Click("", button)
		c.AwaitText("Nothing was changed. " + change)
		if now := h.Request(http.StatusOK, http.MethodGet, "/audit", ""); now != stored {
			t.Errorf("%s has changed something: %s", button, now)
		}
		closeDialog(c)
	}

	h.Rollcall("set", h.Service, "--request-timeout", "5s")
	c.AwaitText("request-timeout 5s")
	c.Click("", "Revoke")
	refuses("Revoke", "bob has set an override: request-timeout 9s", "set", h.Service, "--request-timeout", "9s")

	h.Rollcall("weight", h.Service, first, "10")
	c.Visit("#/overrides")
	c.Click(first, "Revoke")
	refuses("Revoke", "bob has set an override: drain", "drain", h.Service, first)
	c.Click(first, "Edit")
	c.Click("Action", "Undo")
	refuses("Undo", "This has ended: bob has set an override: drain", "undo", h.Service, first)

	c.Visit("#/services/myservice")
	c.Click(first, "Change")
	c.Click("Action", "Force")
	c.AwaitPreview()
	h.Rollcall("drain", "--member-host", "127.0.0.1", "--yes", "--actor", "bob")
	c.Click("", "Force")
	c.AwaitText("Review the new effect")
	c.AwaitText("Your change replaces it")
	closeDialog(c)
	h.Rollcall("undrain", "--member-host", "127.0.0.1")

	c.Visit("#/services")
	c.Click("", "Require a login")
	c.Fill("Service to protect", "wiki")
	c.Fill("Users", "ann")
	refuses("Save", "bob has set an override: forward-auth sso/", "set", "wiki", "--forward-auth", "sso/", "--ahead")

	c.AnswerConfirmations(true)
	c.Visit("#/machines")
	c.Click("127.0.0.1", "Drain")
	refuses("Drain", "bob has set an override: drain for endpoints with ip=127.0.0.1", "drain", "--member-host", "127.0.0.1", "--yes")
	c.Click("127.0.0.1", "Undrain")
	refuses("Undrain", "bob has set an override: drain for endpoints with ip=127.0.0.1 (disks)",
		"drain", "--member-host", "127.0.0.1", "--reason", "disks", "--yes")
	c.Click("127.0.0.1", "Undrain")
	c.Fill("Reason", "disks replaced")
	c.Submit("Undrain")
	assertStored(c, "/audit", "disks replaced")

	c.Visit("#/services/myservice")
	h.Rollcall("split", h.Service, "version=2", "--ramp", "5%/1h,25%/1h,100%")
	c.Click("", "Next step")
	c.AwaitText("version=2 gets 25% of the requests immediately")
	refuses("Next step", "The split by", "ramp", "go", h.Service)
	assertStored(c, "/edsservice/myservice", `"step":2`)
	c.Click("", "Roll back")
	refuses("Roll back", "The split by bob is at 50% to version=1", "split", h.Service, "version=1", "--ramp", "50%/1h,100%")
	c.Until("press('.banner.split button:last-child')")
	refuses("Revoke", "The ramp that bob started is at 0% to version=1, 100% to the rest after a rollback", "ramp", "back", h.Service)
	c.AssertNoScriptErrors()
}

func TestDialogWithoutAResponseClaimsNoResultAndBlamesNobody(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	first, second := localfleet.LoopbackAddr(h.AddUpstream().Port), localfleet.LoopbackAddr(h.AddUpstream().Port)
	c := webconsole.Open(h)
	var dropsResponses, isDown atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: h.Addresses.HTTP})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case isDown.Load() && r.URL.Path != "/healthz":
			w.WriteHeader(http.StatusBadGateway)
		case dropsResponses.Load() && r.URL.Query().Has("wait"):
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusGatewayTimeout)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() { _ = front.Listener.Close(); front.CloseClientConnections() })
	must.NoError(t, c.Page.Do(chromedp.Navigate(front.URL+"/#/services/myservice")))
	c.AwaitText("2 of 2 in service")

	isDown.Store(true)
	c.Click(first, "Change")
	c.AwaitText("Cannot read the current state")
	c.Until("!document.querySelector('dialog form')")
	isDown.Store(false)
	c.Click("", "Try again")

	c.AwaitPreview()
	dropsResponses.Store(true)
	c.Click("", "Drain")
	c.AwaitText("The change may still be applied")
	dropsResponses.Store(false)
	c.Click("", "Drain")
	c.AwaitText("Your earlier attempt may have been applied. 127.0.0.1 has set an override: drain")
	closeDialog(c)

	c.Click(second, "Change")
	c.Click("Action", "Weight")
	c.AwaitPreview()
	must.NoError(t, server.Signal(syscall.SIGSTOP))
	c.Click("", "Weight")
	c.AwaitText("The EDS server has not responded yet")
	c.AwaitText("Connection lost")
	c.Until("!/acknowledged|is active/.test(says(front()))")
	must.NoError(t, server.Signal(syscall.SIGCONT))
	c.AwaitText("The change is active")
	c.AssertNoScriptErrors()
}
