package registration

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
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
	files["settings.py"] += docs.CodeBlockWith(t, docs.RecipesPage, "python", "SECURE_SSL_REDIRECT")
	files["health.py"] = docs.CodeBlockWith(t, docs.RecipesPage, "python", "get_response")
	must.NoError(t, os.Mkdir(filepath.Join(dir, "mysite"), 0o700))
	for name, text := range files {
		must.NoError(t, os.WriteFile(filepath.Join(dir, "mysite", name), []byte(text), 0o600))
	}
	return must.Get(harness.Fixtures.PythonPackages(t.Context(), "e2e/testdata/django/requirements.txt"))(t)
}

// awaitDjango waits until Django answers an HTTPS client, and knows the URL that the client used.
func awaitDjango(t *testing.T, client *testfleet.Client) {
	t.Helper()
	t.Cleanup(client.Close)
	harness.Eventually(t, func(ctx context.Context) error {
		if a := client.Get(ctx); a.Status != http.StatusOK || a.Body != "https://"+djangoHost+"/" {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
}

func TestReleaseDjangoWithProductionSettingsIsServedUnderRun(t *testing.T) {
	harness.Parallel(t)
	dir := t.TempDir()
	packages := writeDjangoProject(t, dir)
	c := harness.New(t).NewHTTPS()
	c.Issue(djangoHost)
	c.AddEDS()
	c.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir())
	port := harness.FreePort(t)
	line := strings.ReplaceAll(docs.Command(t, docs.RecipesPage, "rollcall run --service site"), "8000", fmt.Sprint(port))
	app := harness.Terminal(t, dir, fmt.Sprintf("env PYTHONPATH=%[1]s PATH=%[1]s/bin:$PATH ROLLCALL_JOIN=%s ROLLCALL_FLEET=%s %s",
		packages, c.Addresses.Gossip, c.Pool, line))
	t.Cleanup(func() { harness.KillGroup(app) })
	c.AwaitHealthyCount("site", 1)
	c.Rollcall("route", "set", djangoHost, "site")
	awaitDjango(t, c.Caller(djangoHost))

	// The production settings still apply to every other path.
	direct := testfleet.NewClient(localfleet.LoopbackAddr(port), false)
	defer direct.Close()
	if got := direct.Get(t.Context()); got.Status != http.StatusBadRequest {
		t.Errorf("a request for the IP address gets %+v, want status 400", got)
	}
	req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+localfleet.LoopbackAddr(port), nil))(t)
	req.Host, req.Close = djangoHost, true
	if got := must.Get(harness.ReadResponse(new(http.Transport).RoundTrip(req)))(t); got.StatusCode != http.StatusMovedPermanently {
		t.Errorf("a request without TLS gets status %d, want 301", got.StatusCode)
	}
	must.NoError(t, app.Stop(harness.Context(t)))
}

// importDjangoImage makes the image my/site from the project, the packages in $packages, and the Python that installed them.
const importDjangoImage = `mkdir -p image/app; cp -r mysite image/app
tar -C $packages -c --exclude django/contrib . | tar -C image/app -x
python=$(python3 -c "import os, sys; print(os.path.realpath(sys.executable))")
library=$($python -c "import os; print(os.path.dirname(os.__file__))")
cp --parents -L /etc/ld.so.cache $(ldd $python $library/lib-dynload/*.so | grep -o "/[^ ]*[^ :]" | sort -u) image
tar -C / -c --exclude site-packages --exclude test --exclude "config-*" .$library | tar -C image -x
mkdir image/tmp
tar -C image -c . | docker import --quiet -c "WORKDIR /app" \
	-c "ENTRYPOINT [\"$python\", \"-m\", \"gunicorn\", \"--bind\", \"0.0.0.0:8000\", \"mysite.wsgi\"]" - my/site`

func TestReleaseDjangoWithProductionSettingsIsServedInAContainer(t *testing.T) {
	harness.Parallel(t)
	const fleetServer, fleetMachine = "10.0.0.5", "10.0.0.7"
	m := lan.New(t, fleetServer, fleetMachine)
	packages := writeDjangoProject(t, m.Home)
	c := harness.New(t).NewHTTPS()
	c.Issue(djangoHost)
	server := m.StartOn(fleetServer, "rollcall eds --insecure --gossip 10.0.0.5:7946")
	must.NoError(t, server.Await(harness.Context(t), m.API(fleetServer).Ready))
	m.StartOn(fleetServer, "rollcall envoy run --dynamic --tls-dir "+c.LiveDir())
	engine := engines.StartPodman(m, fleetMachine)[0]
	// Copying Python's library can take more than the minute that Sh allows while other tests use the disk and the CPUs.
	engine.ShExit(0, "packages="+packages+"\n"+importDjangoImage)
	engine.Start("rollcall agent --insecure --join 10.0.0.5 --name web-1")

	engine.Sh(docs.Command(t, docs.RecipesPage, "docker run"))
	m.AwaitEndpoint(server, m.API(fleetServer), "site", m.Addr(fleetMachine))
	harness.AwaitExit(t, m.StartOn(fleetServer, "rollcall route set "+djangoHost+" site"), 0)
	dial := m.Dialer(fleetServer)
	awaitDjango(t, testfleet.NewSecureClient(djangoHost, false, c.Trusted,
		func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, localfleet.DefaultAddresses().Listener)
		}))
}
