package containers

import (
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
)

// rootlessEndpoint returns the endpoint of a container that this machine reaches only through its published port. The
// container's process is this one, provided that id occurs in this process's mounts.
func rootlessEndpoint(t *testing.T, id string, port int, health, runtime string) Endpoint {
	t.Helper()
	c := &container{ID: id}
	c.State.Pid = os.Getpid()
	c.HostConfig.Runtime = runtime
	c.Config.Labels = map[string]string{"rollcall.service": "shop", "rollcall.health": health}
	c.NetworkSettings.Ports = map[string][]portBinding{strconv.Itoa(port) + "/tcp": {{HostPort: "9001"}}}
	endpoints, refused := endpointsFromLabels(c, machineNetwork{addr: netip.MustParseAddr("10.1.0.7")})
	if len(endpoints) != 1 {
		t.Fatalf("the container is refused: %v", refused)
	}
	return endpoints[0]
}

func TestListenerOnLoopbackDoesNotSatisfyTheCheckBehindAForwarder(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	e := rootlessEndpoint(t, "proc", listener.Addr().(*net.TCPAddr).Port, HealthTCP, "runc")
	if err := e.CheckListening(); err == nil || e.CheckWarning() != "" {
		t.Errorf("the error is %v and the warning is %q, want only an error", err, e.CheckWarning())
	}
}

func TestCheckThatCannotSeeThroughAForwarderHasAWarning(t *testing.T) {
	for _, tt := range []struct {
		id, health, runtime string
		wantWarning         bool
	}{
		{"in-another-pid-namespace", HealthTCP, "runc", true},
		{"proc", HealthTCP, "runsc", true},
		{"in-another-pid-namespace", "/healthz", "runc", false},
	} {
		e := rootlessEndpoint(t, tt.id, 1, tt.health, tt.runtime)
		if err := e.CheckListening(); err != nil || strings.Contains(e.CheckWarning(), "rollcall.health") != tt.wantWarning {
			t.Errorf("%+v: the error is %v and the warning is %q", tt, err, e.CheckWarning())
		}
	}
}
