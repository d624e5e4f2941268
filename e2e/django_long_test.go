//go:build long

package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const djangoHost = "www.example.org"

// djangoFiles holds the parts of a Django project that the manual does not show.
var djangoFiles = map[string]string{
	"settings.py": `SECRET_KEY = "for a test"
ROOT_URLCONF = "mysite.urls"
MIDDLEWARE = ["django.middleware.security.SecurityMiddleware", "django.middleware.common.CommonMiddleware"]
`,
	"urls.py": `from django.http import HttpResponse
from django.urls import path
urlpatterns = [path("", lambda request: HttpResponse(request.build_absolute_uri()))]
`,
	"wsgi.py": `import os
from django.core.wsgi import get_wsgi_application
os.environ["DJANGO_SETTINGS_MODULE"] = "mysite.settings"
application = get_wsgi_application()
`,
}

// writeDjangoProject writes the manual's project to dir/mysite, and returns the directory with Django and gunicorn.
func writeDjangoProject(t *testing.T, dir string) (packages string) {
	t.Helper()
	files := maps.Clone(djangoFiles)
	files["settings.py"] += codeBlockWith(t, programsPage, "python", "SECURE_SSL_REDIRECT")
	files["health.py"] = codeBlockWith(t, programsPage, "python", "get_response")
	must(t, 0, os.Mkdir(filepath.Join(dir, "mysite"), 0o700))
	for name, text := range files {
		must(t, 0, os.WriteFile(filepath.Join(dir, "mysite", name), []byte(text), 0o600))
	}
	fetch := exec.CommandContext(t.Context(), "../scripts/fetch-python.sh", "testdata/django/requirements.txt")
	fetch.Stderr = t.Output()
	return strings.TrimSpace(string(mustFunc(fetch.Output())(t)))
}

// awaitDjango waits until Django answers an HTTPS client, and knows the URL that the client used.
func awaitDjango(t *testing.T, client *localfleet.Client) {
	t.Helper()
	t.Cleanup(client.Close)
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(ctx context.Context) error {
		if a := client.Get(ctx); a.Status != http.StatusOK || a.Body != "https://"+djangoHost+"/" {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	}))
}

func TestLongDjangoWithProductionSettingsIsServedUnderRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	packages := writeDjangoProject(t, dir)
	c := newHarness(t).https()
	c.issue(djangoHost)
	c.eds()
	c.dynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.live())
	port := mustFunc(localfleet.FreePort())(t)
	line := strings.ReplaceAll(commandsStarting(t, programsPage, "rollcall run --service site")[0], "8000", fmt.Sprint(port))
	app := terminal(t, dir, fmt.Sprintf("env PYTHONPATH=%[1]s PATH=%[1]s/bin:$PATH ROLLCALL_JOIN=%s ROLLCALL_FLEET=%s %s",
		packages, c.Addresses.Gossip, c.Pool, line))
	t.Cleanup(func() { killGroup(app) })
	c.awaitHealthyCount("site", 1)
	c.rollcall("route", "set", djangoHost, "site")
	awaitDjango(t, c.asks(djangoHost))

	// The production settings still apply to every other path.
	direct := localfleet.NewClient(localfleet.LoopbackAddr(port), false)
	defer direct.Close()
	if got := direct.Get(t.Context()); got.Status != http.StatusBadRequest {
		t.Errorf("a request for the IP address gets %+v, want status 400", got)
	}
	req := mustFunc(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+localfleet.LoopbackAddr(port), nil))(t)
	req.Host, req.Close = djangoHost, true
	if got := mustFunc(readProxiedResponse(new(http.Transport).RoundTrip(req)))(t); got.StatusCode != http.StatusMovedPermanently {
		t.Errorf("a request without TLS gets status %d, want 301", got.StatusCode)
	}
	must(t, 0, app.Stop(testContext(t, waitTimeout)))
}

// importDjangoImage makes the image my/site from this machine's Python, the project, and the packages in $packages.
const importDjangoImage = `mkdir -p image/app; cp -r mysite image/app
tar -C $packages -c --exclude django/contrib . | tar -C image/app -x
library=$(/usr/bin/python3 -c "import os; print(os.path.dirname(os.__file__))")
cp --parents -L $(ldd /usr/bin/python3 $library/lib-dynload/*.so | grep -o "/[^ ]*[^ :]" | sort -u) image
cp --parents -r $library image; mkdir image/tmp
tar -C image -c . | docker import --quiet -c "WORKDIR /app" \
	-c "ENTRYPOINT [\"/usr/bin/python3\", \"-m\", \"gunicorn\", \"--bind\", \"0.0.0.0:8000\", \"mysite.wsgi\"]" - my/site`

func TestLongDjangoWithProductionSettingsIsServedInAContainer(t *testing.T) {
	t.Parallel()
	m := newReadmeHosts(t, fleetServer, fleetMachine)
	packages := writeDjangoProject(t, m.home)
	c := newHarness(t).https()
	c.issue(djangoHost)
	server := m.startOn(fleetServer, "rollcall eds --insecure --gossip 10.0.0.5:7946")
	must(t, 0, server.Await(testContext(t, waitTimeout), m.api(fleetServer).Ready))
	m.startOn(fleetServer, "rollcall envoy run --dynamic --tls-dir "+c.live())
	engine := m.engines(fleetMachine)[0]
	engine.sh("packages=" + packages + "\n" + importDjangoImage)
	engine.typeCommand(fleetAgent)

	engine.sh(commandsStarting(t, programsPage, "docker run")[0])
	m.awaitEndpoint(server, m.api(fleetServer), "site", m.addr(fleetMachine))
	awaitExit(t, m.startOn(fleetServer, "rollcall route set "+djangoHost+" site"), 0)
	dial := m.network.Dialer(m.index[fleetServer])
	awaitDjango(t, localfleet.NewSecureClient(djangoHost, false, c.trusted,
		func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, localfleet.DefaultAddresses().Listener)
		}))
}
