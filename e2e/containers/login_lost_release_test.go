package containers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

const dashURL = "https://dash.example.org/"

func TestReleasePasswordRecipeStaysClosedAfterARenameAndTheLossOfAllData(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "it would keep the data")
	s := newLoginSite(t)
	defer s.callWithoutPassword()()
	s.startWithRouteLabel("dash")
	s.setMissingLogin("dash")

	s.removeContainers("dash")
	s.startWithRouteLabel("board")
	s.setMissingLogin("board")

	// The CA is lost too, so the agent and Envoy have to start again in the new fleet.
	s.StopServer(s.server)
	s.stopAgent()
	must.NoError(t, s.envoy.Stop(harness.Context(t)))
	must.NoError(t, os.RemoveAll(s.DataDir(fleetServer)))
	must.NoError(t, os.RemoveAll(s.JoinedDir(fleetServer)))
	s.startServer()
	s.startAgent()
	s.startEnvoy()
	s.setMissingLogin("board")
}

func TestReleasePasswordRecipeStaysClosedAfterTheRestoreOfAnOlderBackup(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "it would keep the data")
	s := newLoginSite(t)
	s.Script(fleetServer, "rollcall backup fleet.tar.gz")
	defer s.callWithoutPassword()()
	s.startWithRouteLabel("dash")
	s.setMissingLogin("dash")

	s.StopServer(s.server)
	s.Script(fleetServer, "rollcall restore fleet.tar.gz")
	s.startServer()
	time.Sleep(3 * time.Minute) // The calls must outlast the two minutes for which Envoy may keep its routes.
	s.setMissingLogin("dash")
}

func TestReleasePasswordRecipeStaysClosedAfterTheRestoreOfABackupWithAnOpenCopy(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "it would keep the data")
	s := newLoginSite(t)
	s.backUpOpenCopyAndReplaceIt()
	defer s.callWithoutPassword()()

	// An agent on another machine can need two minutes to find the restored server.
	s.StopServer(s.server)
	s.stopAgent()
	s.Script(fleetServer, "rollcall restore fleet.tar.gz")
	s.startServer()
	harness.AwaitLog(s.T, s.server, "gossip has settled")
	time.Sleep(130 * time.Second) // The calls must outlast the two minutes for which Envoy may keep its routes.
	s.startAgent()
	s.setMissingLogin("dash")
}

func TestReleasePasswordRecipeStaysClosedWhenOneOfTwoServersIsRestored(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "the test starts a second server itself")
	const secondServer, flags = listedCaller, "--no-site-checks --route-policy routes.yaml"
	s := newLoginSite(t)
	second := s.AddServer("rollcall", secondServer, fleetServer, "eds-2", flags)
	must.NoError(t, s.envoy.Stop(harness.Context(t)))
	s.startEnvoy() // It now knows both servers.
	s.backUpOpenCopyAndReplaceIt()
	defer s.callWithoutPassword()()

	s.StopServer(s.server)
	s.StopServer(second)
	s.stopAgent()
	s.Script(fleetServer, "rollcall restore fleet.tar.gz")
	s.startServer()
	end := time.After(3 * time.Minute)
	harness.AwaitLog(s.T, s.server, "gossip has settled")
	s.Script(secondServer, "rollcall leave")
	must.NoError(t, os.RemoveAll(s.DataDir(secondServer)))
	s.Script(fleetServer, "rollcall dismiss restored")
	s.AddServer("rollcall", secondServer, fleetServer, "eds-3", flags)
	time.Sleep(130 * time.Second) // The calls must outlast the two minutes for which Envoy may keep its routes.
	s.startAgent()
	<-end
	s.setMissingLogin("dash")
}

// backUpOpenCopyAndReplaceIt makes a backup that has an open copy of dash, and then follows the password recipe.
func (s *loginSite) backUpOpenCopyAndReplaceIt() {
	s.T.Helper()
	s.run("docker run -d --name open -p 10.0.0.5::8080 -l rollcall.service=dash my/dash")
	s.run("rollcall route set dash.example.org dash --ahead")
	s.awaitResponse(unlistedCaller, dashURL, "user=[] email=[] uri=/ status 200")
	s.StopServer(s.server) // This saves the registrations, so the backup is sure to have the open copy.
	s.Script(fleetServer, "rollcall backup fleet.tar.gz")
	s.startServer()
	harness.AwaitLog(s.T, s.server, "gossip has settled") // Until then, a new login gets a warning.
	s.awaitInService("dash")
	s.follow("my/dash")
	s.AwaitOutput(fleetServer, "echo served=$(rollcall hosts dash | grep -c ' up .* yes ').", "served=2.")
	s.run("docker rm -f open")
	s.awaitResponse(unlistedCaller, dashURL, "status 401")
	s.awaitRefusal("dash")
}

// startWithRouteLabel starts the application of the password recipe as the given service, with its route in a label.
func (s *loginSite) startWithRouteLabel(service string) {
	s.T.Helper()
	_, args, _ := strings.Cut(s.block("sh", "my/dash"), "docker run")
	s.run("docker run -l rollcall.route=dash.example.org" + strings.Replace(args, "service=dash", "service="+service, 1))
}

// setMissingLogin waits until the service is closed for lack of a login, sets the login, and waits until it works.
func (s *loginSite) setMissingLogin(service string) {
	s.T.Helper()
	s.AwaitOutput(fleetServer, lan.PrintStatus, service+": no login is set")
	s.awaitResponse(unlistedCaller, dashURL, "login service\n status 503")
	password := harness.PrintedPasswords(s.run("rollcall set " + service + " --users ann"))["ann"]
	s.awaitResponse(unlistedCaller, "-u ann:"+password+" "+dashURL, "user=[ann] email=[] uri=/ status 200")
	s.assertRefused(unlistedCaller, dashURL, http.StatusUnauthorized)
}

// callWithoutPassword keeps requesting dashURL. The function that it returns stops that, and checks that no request got in.
func (s *loginSite) callWithoutPassword() (stop func()) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(harness.ReadFile(s.T, filepath.Join(s.Home, "tls/site.crt")))
	caller := &http.Client{Timeout: harness.Timeout, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return s.Dialer(unlistedCaller)(ctx, network, s.Addr(fleetServer)+":443")
		},
	}}
	ctx, cancel := context.WithCancel(s.T.Context())
	statuses := make(map[int]int)
	var calling sync.WaitGroup
	calling.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			if resp, err := harness.ReadResponse(caller.Get(dashURL)); err == nil {
				statuses[resp.StatusCode]++
			}
		}
	})
	return func() {
		cancel()
		calling.Wait()
		caller.CloseIdleConnections()
		s.T.Logf("the responses without the password, by status: %v", statuses)
		if statuses[http.StatusOK] > 0 || len(statuses) == 0 {
			s.T.Error("want some responses, and none with status 200")
		}
	}
}
