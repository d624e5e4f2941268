package registration

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// publisher accepts connections for a port of another machine, whether that does or not, as the proxy of a
// container engine does.
const publisher = `
import socket, sys, threading
def pipe(a, b):
    try:
        while data := a.recv(65536):
            b.sendall(data)
    except OSError:
        pass
    for s in a, b:
        try:
            s.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
def serve(client):
    with client:
        try:
            with socket.create_connection((sys.argv[3], int(sys.argv[4]))) as program:
                threading.Thread(target=pipe, args=(program, client)).start()
                pipe(client, program)
        except OSError:
            pass
with socket.create_server((sys.argv[1], int(sys.argv[2]))) as server:
    print("listens", flush=True)
    while True:
        threading.Thread(target=serve, args=(server.accept()[0],)).start()
`

func TestProgramBehindAPublishedPortIsServed(t *testing.T) {
	harness.Parallel(t)
	const eds, engine, container = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	m := lan.New(t, eds, engine, container)
	must.NoError(t, os.WriteFile(filepath.Join(m.Home, "publish.py"), []byte(publisher), 0o600))
	harness.AwaitLog(t, m.StartOn(engine, "python3 publish.py 10.0.0.7 9000 10.0.0.8 8000"), "listens")
	api := m.API(eds)
	must.NoError(t, m.StartOn(eds, "rollcall eds --insecure --gossip 10.0.0.5:7946 --allow-address 10.0.0.7").Await(harness.Context(t), api.Ready))
	run := func(health string) string {
		return "rollcall run --service web --address 10.0.0.7 --port 9000 --health " + health + " --join 10.0.0.5 --insecure -- python3 -m http.server 8000"
	}
	p := m.StartOn(container, run("tcp"))
	_ = p.Wait(harness.Context(t))
	if log := p.Log(); p.ExitCode() != 1 || !strings.Contains(log, "set --health to a URL at which the program itself answers") {
		t.Errorf("a port that is always open: exit code %d\n%s", p.ExitCode(), log)
	}
	for _, health := range []string{"/", "http://127.0.0.1:8000/"} {
		p := m.StartOn(container, run(health))
		m.AwaitEndpoint(p, api, "web", m.Addr(engine))
		must.NoError(t, p.Signal(syscall.SIGTERM))
		_ = p.Wait(harness.Context(t)) // its code is the program's
	}
}
