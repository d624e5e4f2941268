package containers

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// recordedContainer returns what Podman 4.3.1 says of a container that has the labels instead of its own. Its name says how it was
// started: published (-p 8080), loopback (-p 127.0.0.1:8081:8080), two (-p 8082:8080 -p 9090), unpublished, host (--network
// host), lan (in a macvlan network), joins (--network container:published), checked (published, with --health-cmd).
func recordedContainer(t *testing.T, name string, labels ...string) *container {
	t.Helper()
	b, err := os.ReadFile("testdata/podman/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	c := new(container)
	if err := json.Unmarshal(b, c); err != nil {
		t.Fatal(err)
	}
	if len(labels) > 0 {
		c.Config.Labels = make(map[string]string)
	}
	for _, label := range labels {
		name, value, _ := strings.Cut(label, "=")
		c.Config.Labels[name] = value
	}
	return c
}

// home is a machine with an engine's network and one that others are in.
var home = machineNetwork{
	addr:     netip.MustParseAddr("10.1.0.7"),
	networks: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/8"), netip.MustParsePrefix("10.1.0.7/24"), netip.MustParsePrefix("10.88.0.1/16")},
}

// formatResults has what matters of endpoints and refusals, each on its own line.
func formatResults(served []Endpoint, refused []Refusal) string {
	var lines []string
	for _, e := range served {
		line := fmt.Sprintf("%s at %s, inside %s, checked by %s", e.Member.Service, e.Member.Endpoint.Addr, e.DirectAddr, e.Health)
		lines = append(lines, strings.ReplaceAll(line, "invalid AddrPort", "nowhere"))
	}
	for _, r := range refused {
		lines = append(lines, fmt.Sprintf("%s refused: %s", r.Service, r.Reason))
	}
	return strings.Join(lines, "\n")
}

func TestLabelsSayWhatIsServed(t *testing.T) {
	const at = " at 10.1.0.7:33593, inside 10.88.0.2:8080, checked by "
	for _, tt := range []struct{ labels, want string }{
		{"maintainer=rollcall", ""},
		{"rollcall.service=shop", "shop" + at + "tcp"},
		{`rollcall.service="shop"`, "shop" + at + "tcp"},
		{"rollcall.service= com.docker.compose.service=web", "web" + at + "tcp"},
		{"rollcall.service= io.podman.compose.service=web", "web" + at + "tcp"},
		{"rollcall.service=shop com.docker.compose.service=web", "shop" + at + "tcp"},
		{"rollcall.service=", " refused: label rollcall.service is empty, and Compose has not named the service: give it a name"},
		{"rollcall.port=8080", " refused: label rollcall.service is missing: set it to the service's name"},
		{"rollcall.service=shop rollcall.health=/healthz", "shop" + at + "/healthz"},
		{"rollcall.service=shop rollcall.health=grpc", "shop" + at + "grpc"},
		{"rollcall.service=Shop rollcall.health=GRPC rollcall.canary=True rollcall.protocol=H2", "Shop" + at + "grpc"},
		{"rollcall.service=shop rollcall.health=/Health", "shop" + at + "/Health"},
		{"rollcall.service=shop rollcall.health=none", "shop" + at + "none"},
		{"rollcall.service=shop rollcall.health=HTTP", "shop" + at + "http"},
		{"rollcall.service=shop rollcall.health=https", `shop refused: label rollcall.health: "https" is not a health check: want a path such as /healthz, http, tcp, grpc or none`},
		{"rollcall.service=shop rollcall.port=http", `shop refused: label rollcall.port: "http" is not a port: want the container port that the application listens on, 1 to 65535`},
		{"rollcall.service=shop rollcall.weight=0", "shop refused: label rollcall.weight: weight is 0: want 1 to 65535"},
		{"rollcall.service=shop rollcall.weight=much", `shop refused: label rollcall.weight: "much" is not a weight: want 1 to 65535`},
		{"rollcall.service=shop rollcall.canary=yes", `shop refused: label rollcall.canary: "yes": want true or false`},
		{"rollcall.service=shop rollcall.protocol=spdy", `shop refused: label rollcall.protocol: protocol "spdy": want http1, h2, https, tcp or tcp-pool`},
		{"rollcall.service=shop rollcall.route=shop.example.org:80", `shop refused: label rollcall.route: route "shop.example.org:80": "shop.example.org:80" is not a host name: want letters, digits, '-', '_' and single dots, and no port`},
		{"rollcall.service=a/b", `a/b refused: service name "a/b" contains a slash`},
		{"rollcall.service=shop rollcall.tag.az=b", `shop refused: tag "az" is reserved: set it with its own option`},

		{"rollcall.sevice=shop", " refused: label rollcall.sevice is unknown: did you mean rollcall.service?"},
		{"rollcall.service=shop rollcall.prot=8080 rollcall.weight=0", "shop refused: label rollcall.prot is unknown: did you mean rollcall.port?; label rollcall.weight: weight is 0: want 1 to 65535"},
		{"rollcall.service=shop rollcall.enable=true", "shop" + at + "tcp"},
		{"rollcall.service=shop rollcall.enable=no", `shop refused: label rollcall.enable: "no": want true or false`},
		{"rollcall.enable=true", " refused: label rollcall.service is missing: set it to the service's name"},
		{"rollcall.service=shop rollcall.colour=blue", "shop refused: label rollcall.colour is unknown: want rollcall. and one of service, port, health, network, weight, zone, region, canary, route, protocol, strip-prefix, internal, sticky, request-timeout, retry-on, headers, compress, canonical-host, hold, forward-auth, health-timeout, tag.NAME"},
		{"rollcall.service=shop rollcall.tags.version=2", "shop" + at + "tcp\ntags refused: label rollcall.tags.version is unknown: did you mean rollcall.tag.version?"},

		{"rollcall.admin.port=8080", "admin" + at + "tcp"},
		{"rollcall.admin.port=8080 rollcall.admin.health=/live rollcall.admin.service=shop-admin", "shop-admin" + at + "/live"},
		{"rollcall.service=shop rollcall.admin.health=/live", "shop" + at + `tcp` + "\n" + `admin refused: label rollcall.admin.port is missing: it is required to make "admin" an additional service of the container`},
		{"rollcall.service=shop rollcall.admin.port=no", "shop" + at + "tcp\n" + `admin refused: label rollcall.admin.port: "no" is not a port: want the container port that the application listens on, 1 to 65535`},
		{"rollcall.service=shop rollcall.admin.port=8080 rollcall.admin.prot=1", "shop" + at + "tcp\nadmin refused: label rollcall.admin.prot is unknown: did you mean rollcall.admin.port?"},
	} {
		if got := formatResults(endpointsFromLabels(recordedContainer(t, "published", strings.Fields(tt.labels)...), home)); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.labels, got, tt.want)
		}
	}
}

func TestLabelsDescribeTheEndpoint(t *testing.T) {
	c := recordedContainer(t, "published", "rollcall.service=shop", "rollcall.weight=5", "rollcall.zone=a", "rollcall.region=eu", "rollcall.canary=true",
		"rollcall.route=shop.example.org/api, example.org", "rollcall.protocol=h2", "rollcall.tag.version=2", "rollcall.tag.built.by=ci", "rollcall.health=/healthz")
	served, refused := endpointsFromLabels(c, home)
	if len(served) != 1 || len(refused) > 0 {
		t.Fatalf("%+v, %+v", served, refused)
	}
	m := served[0].Member
	want := fleet.Endpoint{
		Addr: netip.MustParseAddrPort("10.1.0.7:33593"), Weight: 5, Locality: fleet.Locality{Region: "eu", Zone: "a"}, Canary: true,
		Tags: map[string]string{"version": "2", "built.by": "ci"}, Health: fleet.Healthy,
	}
	if !m.Endpoint.Equal(&want) || m.Protocol != fleet.ProtocolH2 || fmt.Sprint(m.Routes) != "[shop.example.org/api example.org]" {
		t.Errorf("it announces %+v", m)
	}
	if want := (fleet.Probe{Kind: fleet.ProbeHTTP, Path: "/healthz", OnBehalf: true}); m.Probe != want {
		t.Errorf("EDS servers check it by %+v", m.Probe)
	}
	m.Started = time.Now()
	if _, err := fleet.Encode(m); err != nil {
		t.Error(err)
	}
}

func TestTheImagesOwnCheckCountsWhereNothingElseIsSaid(t *testing.T) {
	for status, want := range map[string]string{
		"": "tcp true ", "none": "tcp true ", "healthy": "image true ",
		"starting": "image false the health check of its image has not passed yet (set the label rollcall.health to check it sooner)", "unhealthy": "image false the health check of its image fails",
	} {
		c := recordedContainer(t, "checked", "rollcall.service=shop", "rollcall.admin.port=8080", "rollcall.admin.health=/live")
		c.State.Health.Status = status
		served, _ := endpointsFromLabels(c, home)
		if got := fmt.Sprint(served[0].Health, " ", served[0].Ready, " ", served[0].NotReadyReason); got != want {
			t.Errorf("%q: got %s, want %s", status, got, want)
		}
		if other := served[1]; other.Health != "/live" || !other.Ready {
			t.Errorf("%q: another check is %s, and ready: %v", status, other.Health, other.Ready)
		}
	}
}

func TestWhereOthersReachAContainer(t *testing.T) {
	local := machineNetwork{addr: netip.MustParseAddr("127.0.0.1"), networks: home.networks}
	rootless := machineNetwork{addr: home.addr, networks: home.networks[:2]}
	for _, tt := range []struct {
		name, labels string
		machineNetwork
		want string
	}{
		{"published", "", home, "shop at 10.1.0.7:33593, inside 10.88.0.2:8080, checked by tcp"},
		{"published", "", rootless, "shop at 10.1.0.7:33593, inside nowhere, checked by tcp"},
		{"published", "rollcall.port=33593", home, "shop refused: port 33593 is the host port that container port 8080 is published on: set the label rollcall.port to the container port"},
		{"published", "rollcall.port=81", home, "shop refused: port 81 of the container is not published: add -p 10.1.0.7::81, or set the label rollcall.network to a network that other machines can reach"},
		{"published", "rollcall.network=podman", home, "shop at 10.88.0.2:8080, inside 10.88.0.2:8080, checked by tcp"},
		{"published", "rollcall.network=podmen", home, `shop refused: the container is not in the network "podmen": did you mean "podman"?`},
		{"published", "rollcall.network=x", home, `shop refused: the container is not in the network "x", but in ["podman"]`},
		{"loopback", "", home, "shop refused: port 8080 is published only at 127.0.0.1:8081, but other machines reach this one at 10.1.0.7: publish it there, for example with -p 10.1.0.7::8080"},
		{"loopback", "", local, "shop at 127.0.0.1:8081, inside 10.88.0.3:8080, checked by tcp"},
		{"two", "", home, "shop refused: the container has the ports 8080 9090: choose one with the label rollcall.port"},
		{"two", "rollcall.port=8080", home, "shop at 10.1.0.7:8082, inside 10.88.0.4:8080, checked by tcp"},
		{"two", "rollcall.port=8080 rollcall.admin.port=9090", home, "shop at 10.1.0.7:8082, inside 10.88.0.4:8080, checked by tcp\nadmin at 10.1.0.7:33693, inside 10.88.0.4:9090, checked by tcp"},
		{"unpublished", "", home, "shop refused: port 8080 of the container is not published: add -p 10.1.0.7::8080, or set the label rollcall.network to a network that other machines can reach"},
		{"host", "", home, "shop refused: the container exposes no port: set the label rollcall.port to the port that its application listens on"},
		{"host", "rollcall.port=8080", home, "shop at 10.1.0.7:8080, inside 10.1.0.7:8080, checked by tcp"},
		{"host", "rollcall.port=8080 rollcall.network=host", home, "shop at 10.1.0.7:8080, inside 10.1.0.7:8080, checked by tcp"},
		{"lan", "", home, "shop at 10.1.0.2:8080, inside nowhere, checked by tcp"}, // no route leads from a machine to its own macvlan
		{"lan", "rollcall.network=lan", home, "shop at 10.1.0.2:8080, inside nowhere, checked by tcp"},
		{"joins", "", home, "shop at 10.1.0.7:33593, inside 10.88.0.2:8080, checked by tcp"},
	} {
		c := recordedContainer(t, tt.name, append(strings.Fields(tt.labels), "rollcall.service=shop")...)
		if got := formatResults(endpointsFromLabels(c, tt.machineNetwork)); got != tt.want {
			t.Errorf("%s %s, machine %s:\n got %s\nwant %s", tt.name, tt.labels, tt.machineNetwork.addr, got, tt.want)
		}
	}
}

func TestAPublishedPortOfEachFamily(t *testing.T) {
	v6 := machineNetwork{addr: netip.MustParseAddr("fd00::7")}
	c := recordedContainer(t, "published", "rollcall.service=shop")
	for text, want := range map[string]string{ // as Docker has them
		"0.0.0.0:1 [::]:2":    "10.1.0.7:1 [fd00::7]:2",
		"[::]:2 0.0.0.0:1":    "10.1.0.7:1 [fd00::7]:2",
		"10.1.0.7:3":          "10.1.0.7:3 invalid AddrPort",
		"[fd00::7]:4 [::1]:5": "invalid AddrPort [fd00::7]:4",
	} {
		var bindings []portBinding
		for at := range strings.FieldsSeq(text) {
			p := netip.MustParseAddrPort(at)
			bindings = append(bindings, portBinding{p.Addr().String(), fmt.Sprint(p.Port())})
		}
		c.NetworkSettings.Ports = map[string][]portBinding{"8080/tcp": bindings, "53/udp": bindings}
		four, _, _ := home.resolveAddrs(c, 0, "")
		six, _, _ := v6.resolveAddrs(c, 0, "")
		if got := fmt.Sprint(four, " ", six); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestAgentKnowsWhoChoseAContainersPort(t *testing.T) {
	for name, tt := range map[string]struct {
		recorded, key, asked string // key and asked are the port and the host port in Docker's PortBindings.
		want                 fleet.PortChoice
	}{
		"-p 33593:8080":         {"published", "8080/tcp", "33593", fleet.PortFixed},
		"-p 8080":               {"published", "8080/tcp", "", fleet.PortRandom},
		"-p 33000-34000:8080":   {"published", "8080/tcp", "33000-34000", fleet.PortRandom},
		"-P -p 33593:53/udp":    {"published", "53/udp", "33593", fleet.PortRandom},
		"--network host":        {"host", "", "", fleet.PortFixed},
		"an address of its own": {"lan", "", "", fleet.PortRandom},
	} {
		c := recordedContainer(t, tt.recorded, "rollcall.service=shop", "rollcall.port=8080")
		c.HostConfig.PortBindings = map[string][]portBinding{tt.key: {{HostPort: tt.asked}}}
		served, refused := endpointsFromLabels(c, home)
		if len(served) != 1 || served[0].Member.PortChoice != tt.want {
			t.Errorf("%s: served %+v and refused %v, want the port choice %q", name, served, refused, tt.want)
		}
	}
}

func TestAgentKnowsWhoChoseAContainersIPAddress(t *testing.T) {
	for settings, want := range map[string]fleet.PortChoice{
		`{"IPAddress": "10.1.0.2", "IPAMConfig": null}`:                                fleet.PortRandom,
		`{"IPAddress": "10.1.0.2", "IPAMConfig": {"IPv6Address": "fd00::2"}}`:          fleet.PortRandom,
		`{"IPAddress": "10.1.0.2", "IPAMConfig": {"IPv4Address": "10.1.0.2"}}`:         "",
		`{"GlobalIPv6Address": "fd00::2", "IPAMConfig": {"IPv6Address": "FD00:0::2"}}`: "",
	} {
		var own network
		if err := json.Unmarshal([]byte(settings), &own); err != nil {
			t.Fatal(err)
		}
		c := recordedContainer(t, "lan", "rollcall.service=shop", "rollcall.port=8080", "rollcall.network=own")
		c.NetworkSettings.Networks["own"] = own
		served, refused := endpointsFromLabels(c, home)
		if len(served) != 1 || served[0].Member.PortChoice != want {
			t.Errorf("%s: served %+v and refused %v, want the port choice %q", settings, served, refused, want)
		}
	}
}

// A container names any number of services, and what is wrong with one does not count for the others.
func TestServicesOfAContainerStandAlone(t *testing.T) {
	labels := map[string]string{"rollcall.service": "shop", "rollcall.port": "8080"}
	for i := range 5 {
		maps.Copy(labels, map[string]string{fmt.Sprintf("rollcall.s%d.port", i): "8080", fmt.Sprintf("rollcall.s%d.weight", i): fmt.Sprint(i)})
	}
	c := recordedContainer(t, "published")
	c.Config.Labels = labels
	if served, refused := endpointsFromLabels(c, home); len(served) != 5 || len(refused) != 1 || refused[0].Service != "s0" {
		t.Errorf("%d are served, refused is %v", len(served), refused)
	}
}

func TestPublishedPortIsCheckedInTheNetworkThatItLeadsTo(t *testing.T) {
	second := network{IPAddress: "10.88.2.9", Gateway: "10.88.2.1"}
	for name, tt := range map[string]struct {
		first network
		want  string
	}{
		"an internal network":   {network{IPAddress: "10.88.1.9"}, "10.88.2.9"},
		"a lower priority":      {network{IPAddress: "10.88.1.9", Gateway: "10.88.1.1", GatewayPriority: -1}, "10.88.2.9"},
		"only the names differ": {network{IPAddress: "10.88.1.9", Gateway: "10.88.1.1"}, "10.88.1.9"},
	} {
		c := recordedContainer(t, "published")
		c.NetworkSettings.Networks = map[string]network{"backend": tt.first, "frontend": second}
		if _, direct, err := home.resolveAddrs(c, 0, ""); err != nil || direct.Addr().String() != tt.want {
			t.Errorf("%s: it is checked at %s, error %v, want %s", name, direct, err, tt.want)
		}
	}
}
