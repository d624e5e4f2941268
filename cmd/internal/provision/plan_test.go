package provision

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

var (
	private    = netip.MustParseAddr("10.0.0.5")
	exampleOrg = client.Setup{
		RoutePolicy:   map[string][]string{"*": {"example.org", "*.example.org"}, "shop": {"shop.example.com"}, "quiet": nil},
		ACMEDirectory: "https://ca.example.org/dir",
	}
)

// emptyMachine has the packages and Docker.
func emptyMachine() machine {
	return machine{
		eds: file{path: edsPath}, agent: file{path: agentPath}, envoy: file{path: envoyPath},
		policy: file{path: policyPath}, roots: file{path: rootsPath},
		hasEnvoy: true, engine: "/var/run/docker.sock",
	}
}

func joinedMachine(role joinclient.Role, setup client.Setup) machine {
	m := emptyMachine()
	m.role, m.address, m.setup = role, private, setup
	return m
}

func fileWith(t *testing.T, text string) file {
	t.Helper()
	w := write{filepath.Join(t.TempDir(), "file.yaml"), text}
	if err := w.save(); err != nil {
		t.Fatal(err)
	}
	f, err := readFile(w.path, parseYAML)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// afterInit returns the machine as a successful run leaves it.
func afterInit(t *testing.T, request Request, m machine) machine {
	t.Helper()
	p, err := decide(request, m)
	if err != nil {
		t.Fatal(err)
	}
	m.units = make(map[string]systemd.UnitStatus)
	files := map[string]*file{edsPath: &m.eds, agentPath: &m.agent, envoyPath: &m.envoy, policyPath: &m.policy}
	for _, s := range p.steps {
		m.units[s.unit] = systemd.UnitStatus{IsEnabled: true, IsRunning: true}
		for _, w := range s.writes {
			*files[w.path] = fileWith(t, w.text)
			files[w.path].path = w.path
		}
	}
	m.address = p.address
	if m.isServer() {
		m.role, m.hasDatabase = joinclient.EDS, true
		m.setup = m.localSetup()
	}
	return m
}

// changes describes what a run would do, or why it refuses.
func changes(request Request, m machine) string {
	p, err := decide(request, m)
	if err != nil {
		return "refused: " + err.Error()
	}
	var words []string
	for _, s := range p.steps {
		for _, w := range s.writes {
			words = append(words, filepath.Base(w.path))
		}
		if s.verb != "" {
			words = append(words, string(s.verb)+" "+s.unit)
		}
	}
	return strings.Join(words, ", ")
}

func TestUnitsSuitTheMachineAndASecondRunChangesNothing(t *testing.T) {
	withKeys := func(m machine) machine { m.mayHaveKeys = true; return m }
	withoutEngine := func(m machine) machine { m.engine = ""; return m }
	domain := Request{Domains: []string{"example.org"}}
	for name, c := range map[string]struct {
		machine machine
		request Request
		want    string
	}{
		"new":                     {emptyMachine(), Request{}, "eds agent envoy"},
		"new with a domain":       {emptyMachine(), domain, "eds agent envoy https"},
		"new without an engine":   {withoutEngine(emptyMachine()), Request{IP: private}, "eds envoy"},
		"eds":                     {joinedMachine(joinclient.EDS, client.Setup{}), Request{}, "eds agent"},
		"eds with a domain":       {joinedMachine(joinclient.EDS, exampleOrg), Request{}, "eds agent envoy https"},
		"upstream":                {joinedMachine(joinclient.Upstream, exampleOrg), domain, "agent"},
		"upstream with keys":      {withKeys(joinedMachine(joinclient.Upstream, exampleOrg)), Request{}, "agent envoy https"},
		"envoy":                   {joinedMachine(joinclient.Envoy, exampleOrg), Request{IP: private}, "envoy"},
		"envoy with keys":         {withKeys(joinedMachine(joinclient.Envoy, exampleOrg)), Request{}, "envoy https"},
		"envoy without a domain":  {withKeys(joinedMachine(joinclient.Envoy, client.Setup{})), Request{}, "envoy"},
		"operator":                {joinedMachine(joinclient.Operator, exampleOrg), Request{}, ""},
		"upstream without engine": {withoutEngine(joinedMachine(joinclient.Upstream, exampleOrg)), Request{}, ""},
	} {
		after := afterInit(t, c.request, c.machine)
		var got []string
		for _, unit := range []string{edsUnit, agentUnit, envoyUnit} {
			if after.units[unit].IsEnabled {
				got = append(got, strings.TrimPrefix(unit, "rollcall-"))
			}
		}
		if after.envoy.settings.get("https") == "true" {
			got = append(got, "https")
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		for _, request := range []Request{c.request, {}} {
			if again := changes(request, after); again != "" {
				t.Errorf("%s: a second run with %+v does this: %s", name, request, again)
			}
		}
	}
}

func TestAFurtherServerCopiesTheWholeSetup(t *testing.T) {
	after := afterInit(t, Request{}, joinedMachine(joinclient.EDS, exampleOrg))
	if !isSameSetup(after.setup, exampleOrg) {
		t.Errorf("its files have %+v, want %+v", after.setup, exampleOrg)
	}
	if ip := after.eds.settings.get("ip"); ip != "" {
		t.Errorf("eds.yaml has the address %s, which would override rollcall join --address", ip)
	}
}

func TestEnvoyIsReloadedIfItCanBeUnlessAFleetIsFounded(t *testing.T) {
	domain := Request{Domains: []string{"example.org"}}
	plain := afterInit(t, Request{}, emptyMachine())
	unjoined := emptyMachine()
	unjoined.units = plain.units
	afterFailedReload := afterInit(t, domain, plain)
	afterFailedReload.listeners = []listener{{addr: plainListener, unit: envoyUnit}}
	for name, c := range map[string]struct {
		machine   machine
		canReload bool
		want      string
	}{
		"first domain":          {plain, true, "reload rollcall-envoy"},
		"no reload socket":      {plain, false, "restart rollcall-envoy"},
		"new fleet":             {unjoined, true, "restart rollcall-envoy"},
		"after a failed reload": {afterFailedReload, true, "reload rollcall-envoy"},
	} {
		c.machine.reloadable = map[string]bool{envoyUnit: c.canReload}
		if got := changes(domain, c.machine); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: init does %q, want it to end with %q", name, got, c.want)
		}
	}
}

func TestALaterRunRestartsOnlyWhatItMust(t *testing.T) {
	plain := afterInit(t, Request{}, emptyMachine())
	secure := afterInit(t, Request{Domains: []string{"example.org"}}, emptyMachine())
	leftBehind := afterInit(t, Request{IP: private}, secure)
	leftBehind.listeners = []listener{{addr: netip.AddrPortFrom(loopback, 40000), unit: agentUnit}}
	edited := secure
	edited.eds.isEdited = true
	another := Request{Domains: []string{"example.net"}}
	for _, c := range []struct {
		machine machine
		request Request
		want    string
	}{
		{plain, another, "route-policy.yaml, eds.yaml, restart rollcall-eds, envoy.yaml, restart rollcall-envoy"},
		{secure, another, "route-policy.yaml"},
		{edited, another, "route-policy.yaml"},
		{secure, Request{IP: private}, "eds.yaml, restart rollcall-eds, restart rollcall-agent"},
		{secure, Request{ACMEDirectory: exampleOrg.ACMEDirectory}, "eds.yaml, restart rollcall-eds"},
		{leftBehind, Request{}, "restart rollcall-agent"},
	} {
		if got := changes(c.request, c.machine); got != c.want {
			t.Errorf("%+v does %q, want %q", c.request, got, c.want)
		}
	}
	if got := domains(afterInit(t, another, secure).setup); !slices.Equal(got, []string{"example.org", "example.net"}) {
		t.Errorf("the domains are %q", got)
	}
}

func TestNotesExplainWhichListenerEnvoyLacks(t *testing.T) {
	domain := Request{Domains: []string{"example.org"}}
	for name, c := range map[string]struct {
		machine machine
		request Request
		want    string // Empty if there must be no note.
	}{
		"a first domain":         {afterInit(t, Request{}, emptyMachine()), domain, "instead of 127.0.0.1:10000"},
		"a new fleet":            {emptyMachine(), domain, ""},
		"a second run":           {afterInit(t, domain, emptyMachine()), domain, ""},
		"envoy without keys":     {joinedMachine(joinclient.Envoy, exampleOrg), Request{}, "invite --role envoy --https"},
		"envoy without a domain": {joinedMachine(joinclient.Envoy, client.Setup{}), Request{}, ""},
	} {
		p, err := decide(c.request, c.machine)
		if err != nil {
			t.Fatal(err)
		}
		notes := strings.Join(p.notes, "\n")
		if !strings.Contains(notes, c.want) || (notes == "") != (c.want == "") {
			t.Errorf("%s: the notes are %q, want %q", name, notes, c.want)
		}
	}
}

func TestRefusalsSayWhatIsInTheWay(t *testing.T) {
	onLoopback := afterInit(t, Request{}, emptyMachine())
	domain := Request{Domains: []string{"example.net"}}
	for want, c := range map[string]struct {
		machine machine
		change  func(*machine)
		request Request
	}{
		"port 443 is in use by nginx (process 7, nginx.service)": {emptyMachine(), func(m *machine) {
			m.listeners = []listener{{netip.AddrPortFrom(private, 443), "7", "nginx", "nginx"}}
		}, domain},
		"port 8080 is in use by docker-proxy (process 8), but rollcall-eds needs it: publish the container on another port (`docker ps` or `podman ps` shows which one it is), or give the EDS server another port": {emptyMachine(), func(m *machine) {
			m.listeners = []listener{{netip.MustParseAddrPort("0.0.0.0:8080"), "8", "docker-proxy", ""}}
		}, Request{}},
		"running:\n    ip: 10.0.0.5":     {onLoopback, func(m *machine) { m.eds.isEdited = true }, Request{IP: private}},
		"\n    shop-1\nReplace each":     {onLoopback, func(m *machine) { m.stranded = []string{"shop-1"} }, Request{IP: private}},
		"did not set up has 2 endpoints": {emptyMachine(), func(m *machine) { m.foreignData = "has 2 endpoints" }, Request{}},
		"install the package":            {emptyMachine(), func(m *machine) { m.hasEnvoy = false }, Request{}},
		"systemctl unmask rollcall-agent": {emptyMachine(), func(m *machine) {
			m.units = map[string]systemd.UnitStatus{agentUnit: {IsMasked: true}}
		}, Request{}},
		"only away from 127.0.0.1":    {joinedMachine(joinclient.EDS, exampleOrg), nil, Request{IP: loopback}},
		"role upstream cannot change": {joinedMachine(joinclient.Upstream, exampleOrg), nil, domain},
		"leave out --acme-directory":  {joinedMachine(joinclient.EDS, exampleOrg), nil, Request{ACMEDirectory: LetsEncrypt}},
	} {
		if c.change != nil {
			c.change(&c.machine)
		}
		if got := changes(c.request, c.machine); !strings.HasPrefix(got, "refused") || !strings.Contains(got, want) {
			t.Errorf("got %q, want a refusal with %q", got, want)
		}
	}
}

func TestInitWritesNoPasswordOfTheCAToAFile(t *testing.T) {
	const directory = "https://ann:swordfish@ca.example.org/dir"
	withPassword := client.Setup{ACMEDirectory: directory}
	edited := joinedMachine(joinclient.EDS, withPassword)
	edited.eds = fileWith(t, "log-level: debug\n")
	for source, got := range map[string]string{
		"the fleet, for an edited file": changes(Request{}, edited),
		"the flag":                      changes(Request{Domains: []string{"example.org"}, ACMEDirectory: directory}, emptyMachine()),
		"the fleet":                     changes(Request{}, joinedMachine(joinclient.EDS, withPassword)),
	} {
		if !strings.HasPrefix(got, "refused") || !strings.Contains(got, "password") || strings.Contains(got, "swordfish") {
			t.Errorf("a password from %s gives %q, want a refusal that does not repeat it", source, got)
		}
	}

	otherCA := changes(Request{ACMEDirectory: LetsEncrypt}, joinedMachine(joinclient.EDS, withPassword))
	if !strings.Contains(otherCA, "ca.example.org/dir") || strings.Contains(otherCA, "swordfish") {
		t.Errorf("another CA gives %q, want the fleet's CA without its password", otherCA)
	}

	m := joinedMachine(joinclient.EDS, withPassword)
	m.eds = fileWith(t, "auto-https: true\nacme-directory: "+directory+"\n")
	if got := changes(Request{}, m); strings.HasPrefix(got, "refused") {
		t.Errorf("a password in the user's own file gives %q, want no refusal", got)
	}
}

func TestAnyChangeToAFileCountsAsAnEdit(t *testing.T) {
	written, _ := file{}.update(settings{"ip": {"fd00::5"}}, flagRenderer("eds", restart, edsUnit))
	texts := []string{written[0].text}
	for _, name := range []string{"eds.yaml", "agent.yaml", "envoy.yaml"} {
		packaged, err := os.ReadFile("../../../packaging/config/" + name)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(packaged))
	}
	for _, text := range texts {
		if fileWith(t, text).isEdited {
			t.Errorf("this file counts as edited:\n%s", text)
		}
		if !fileWith(t, text+"# mine\n").isEdited || !fileWith(t, "# mine\n"+text).isEdited {
			t.Errorf("a comment in this file does not count as an edit:\n%s", text)
		}
	}
	saved := fileWith(t, "\ufeff"+strings.ReplaceAll(written[0].text, "\n", "\r\n"))
	if !saved.isOurs || saved.settings.get("ip") != "fd00::5" {
		t.Errorf("after an editor on Windows has saved it, the file reads as %+v", saved)
	}
}
