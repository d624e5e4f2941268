package manual

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The machines of the fleet that runs behind the firewall.
const (
	firstServer     = "10.0.0.5"
	secondServer    = "10.0.0.6"
	shopMachine     = "10.0.0.7"
	plainEnvoy      = "10.0.0.8"
	httpsEnvoy      = "10.0.0.9"
	otherAppMachine = "10.0.0.10"
	workstation     = "10.0.0.11" // It acts as operator, caller, resolver and Consul client.
)

var firewalledMachines = []string{
	firstServer, secondServer, shopMachine, plainEnvoy, httpsEnvoy, otherAppMachine, workstation,
}

// firewallSources maps each entry of the table's "Allow from" column to machines.
var firewallSources = map[string][]string{
	"Members":                 {firstServer, secondServer, shopMachine, otherAppMachine},
	"All machines":            firewalledMachines,
	"Clients":                 {plainEnvoy, httpsEnvoy},
	"EDS servers and clients": {firstServer, secondServer, plainEnvoy, httpsEnvoy},
	"Callers":                 {workstation},
	"Resolvers":               {workstation},
	"Consul clients":          {workstation},
}

// firewallRule allows connections to a range of ports on one machine.
type firewallRule struct {
	row      string // The row of the table that the rule comes from.
	protocol string
	low      int
	high     int
	sources  []string
}

// firewallRules turns the table on the production page into rules for each machine.
func firewallRules(t *testing.T) map[string][]firewallRule {
	t.Helper()
	page := docs.Text(t, docs.FirewallSection)
	ephemeral := regexp.MustCompile(`\d{5}-\d{5}`).FindString(page)
	// These are the ports that the test chooses where the table leaves the choice to the reader.
	chosen := map[string]map[string]string{
		"Upstream or agent: Random, or `--gossip`": {shopMachine: "7950", otherAppMachine: ephemeral},
		"Application: Its own port":                {shopMachine: "9000", otherAppMachine: "8081"},
		"Envoy: `--listen`":                        {plainEnvoy: "10000", httpsEnvoy: "443"},
		"Envoy: `--redirect`, if set":              {httpsEnvoy: "80"},
		"EDS server: `--dns`, if set":              {firstServer: "8053"},
		"EDS server: `--consul-http`, if set":      {firstServer: "8500"},
	}
	rules := make(map[string][]firewallRule)
	row := regexp.MustCompile(`(?m)^\| ([^|]+) \| ([^|]+) \| (TCP|TCP and UDP) \| ([^|]+) \|`)
	for _, cells := range row.FindAllStringSubmatch(page, -1) {
		name, sources := cells[1]+": "+cells[2], firewallSources[cells[4]]
		ports := chosen[name]
		if ports == nil && cells[1] == "EDS server" {
			ports = map[string]string{firstServer: cells[2], secondServer: cells[2]}
		}
		if ports == nil || sources == nil {
			t.Fatalf("the test does not know the row %q: add it to chosen or firewallSources", cells[0])
		}
		for machine, port := range ports {
			low, high, isRange := strings.Cut(port, "-")
			if !isRange {
				high = low
			}
			for protocol := range strings.SplitSeq(strings.ToLower(cells[3]), " and ") {
				rules[machine] = append(rules[machine], firewallRule{
					row: name, protocol: protocol, sources: sources,
					low: must.Get(strconv.Atoi(low))(t), high: must.Get(strconv.Atoi(high))(t),
				})
			}
		}
	}
	return rules
}

// installFirewall drops every new TCP or UDP connection to the machine that no rule allows, and records it in the set
// "dropped". For TCP it records only SYN packets, because a late packet of a closed connection can also look new to the
// kernel.
func installFirewall(m *lan.Machines, machine string, rules []firewallRule) {
	m.T.Helper()
	var allowed strings.Builder
	for _, r := range rules {
		ports := strconv.Itoa(r.low)
		if r.high != r.low {
			ports += "-" + strconv.Itoa(r.high)
		}
		fmt.Fprintf(&allowed, "ip saddr { %s } %s dport %s accept\n", strings.Join(r.sources, ", "), r.protocol, ports)
	}
	m.Script(machine, `nft -f - <<END
table ip manual {
	set dropped { type ipv4_addr . inet_proto . inet_service; flags dynamic; }
	chain input {
		type filter hook input priority 0; policy drop;
		iifname "lo" accept
		ct state established,related accept
		`+allowed.String()+`
		tcp flags & (syn | ack) == syn add @dropped { ip saddr . meta l4proto . th dport }
		meta l4proto udp add @dropped { ip saddr . meta l4proto . th dport }
	}
}
END`)
}

// forgetReachabilityTest clears the record of the one connection with which the EDS server tests whether it can reach a
// machine that joins. The page says that a firewall may drop it.
func forgetReachabilityTest(m *lan.Machines, machine string) {
	m.T.Helper()
	m.Script(machine, "nft flush set ip manual dropped")
}

// checkListeningSockets fails the test if the machine has a socket that other machines can reach and that no rule
// covers, or a rule for which no socket exists.
func checkListeningSockets(m *lan.Machines, machine string, rules []firewallRule) {
	m.T.Helper()
	unused := make(map[string]bool)
	for _, r := range rules {
		unused[r.row+" ("+r.protocol+")"] = true
	}
	for line := range strings.Lines(m.Script(machine, "ss --no-header --numeric --listening --tcp --udp")) {
		fields := strings.Fields(line)
		protocol := fields[0]
		addr := must.Get(netip.ParseAddrPort(strings.Replace(fields[4], "*:", "[::]:", 1)))(m.T)
		if addr.Addr().IsLoopback() {
			continue
		}
		port := int(addr.Port())
		i := slices.IndexFunc(rules, func(r firewallRule) bool {
			return r.protocol == protocol && r.low <= port && port <= r.high
		})
		if i < 0 {
			m.T.Errorf("%s listens on %s port %d, which %s does not list", machine, protocol, port, docs.FirewallSection)
			continue
		}
		delete(unused, rules[i].row+" ("+protocol+")")
	}
	if len(unused) > 0 {
		m.T.Errorf("nothing on %s listens for these rows: %q", machine, slices.Sorted(maps.Keys(unused)))
	}
}

// The test runs a fleet behind firewalls that allow only what the table lists. It checks that the fleet works, that no
// connection was dropped, and that the table matches the sockets that the processes listen on.
func TestFirewallTableListsEveryPortThatAFleetUses(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "dig", "bind9-dnsutils")
	prereq.Program(t, "curl", "curl")
	prereq.Program(t, "openssl", "openssl")
	j, rules := lan.New(t, firewalledMachines...), firewallRules(t)
	for _, machine := range firewalledMachines {
		installFirewall(j, machine, rules[machine])
	}

	j.StartFirstServer(firstServer,
		"rollcall eds --ip 10.0.0.5 --consul-http 10.0.0.5:8500 --dns 10.0.0.5:8053 --dns-allow-cidr 10.0.0.11/32")
	joined := j.Script(secondServer, j.Script(firstServer, docs.Command(t, docs.MachinesPage, "rollcall invite --role eds")+" --yes"))
	if strings.Contains(joined, "firewall") || strings.Contains(joined, "Random ports") {
		t.Errorf("rollcall join warns although an EDS server's ports are fixed and open:\n%s", joined)
	}
	forgetReachabilityTest(j, secondServer)
	j.StartOn(secondServer, "rollcall eds")
	// A machine that joins learns only of the EDS servers that the first server has already polled.
	j.AwaitOutput(firstServer, "rollcall status -o json", secondServer+":8080")
	for machine, role := range map[string]string{
		shopMachine: "upstream", otherAppMachine: "upstream", plainEnvoy: "envoy", httpsEnvoy: "envoy",
		workstation: "operator",
	} {
		// The test port is open on shopMachine, and closed on otherAppMachine.
		gossip := map[string]string{shopMachine: " --gossip 10.0.0.7:7950", otherAppMachine: " --gossip 10.0.0.10:7950"}
		joined := j.Script(machine, j.Script(firstServer, "rollcall invite --role "+role)+gossip[machine])
		if machine == otherAppMachine && !strings.Contains(joined, "cannot reach this machine") {
			t.Errorf("rollcall join does not print the warning that %s quotes:\n%s", docs.FirewallSection, joined)
		}
		// After a stall, the server's test can time out at any port, so only the firewall's record is reliable.
		if dropped := j.Script(machine, "nft list set ip manual dropped"); machine == shopMachine &&
			strings.Contains(dropped, "elements") {
			t.Errorf("the EDS server tested a port other than that of --gossip:\n%s", dropped)
		}
		forgetReachabilityTest(j, machine)
	}
	shop := j.StartOn(shopMachine, docs.Command(t, docs.FirewallSection, "rollcall run"))
	upstream := j.StartOn(otherAppMachine, "rollcall upstream -p 8081")
	j.StartOn(otherAppMachine, "rollcall register --service registered --address 10.0.0.10:8081 --health tcp")
	j.StartOn(otherAppMachine, "rollcall agent --containers none --http 127.0.0.1:8080")
	j.StartOn(plainEnvoy, docs.Command(t, docs.EnvoyPage, "rollcall envoy run"))
	j.Script(httpsEnvoy, "mkdir certs; cd certs; "+docs.Command(t, docs.HTTPSPage, "openssl"))
	j.StartOn(httpsEnvoy, "rollcall envoy run --dynamic --listen :443 --redirect :80 --tls-dir certs")

	const curl = "curl -sS --max-time 5 -o /dev/null -w '%{http_code}' "
	for _, service := range []string{"shop", "myservice", "registered"} {
		j.AwaitOutput(workstation, curl+"-H 'host: "+service+"' 10.0.0.8:10000", "200")
	}
	j.Script(workstation, "rollcall route set shop.example.org shop")
	j.AwaitOutput(workstation, curl+"--location --cacert certs/shop.crt --resolve shop.example.org:80:10.0.0.9 "+
		"--resolve shop.example.org:443:10.0.0.9 http://shop.example.org/", "200")
	for _, transport := range []string{"+notcp", "+tcp"} {
		j.AwaitOutput(workstation, "dig @10.0.0.5 -p 8053 +short "+transport+" shop.rollcall", shopMachine)
	}
	j.AwaitOutput(workstation,
		docs.CodeBlockWith(t, docs.MachinesPage, "sh", "api()")+"\napi -sS https://10.0.0.5:8500/v1/catalog/services", `"shop"`)
	j.AwaitOutput(workstation, "rollcall members", "agent")
	j.AwaitOutput(workstation, "rollcall status --server 10.0.0.6", "all is well")
	for _, machine := range firewalledMachines {
		j.Script(machine, "rollcall join")
		checkListeningSockets(j, machine, rules[machine])
	}

	// A drain and a crash make the EDS servers use paths that a healthy fleet does not need.
	// The exit code of rollcall run is that of Python, which SIGTERM ends.
	if err := shop.Stop(harness.Context(t)); shop.ExitCode() != 128+int(syscall.SIGTERM) {
		t.Errorf("stop the application: exit code %d, error %v", shop.ExitCode(), err)
	}
	upstream.Kill()
	j.AwaitOutput(workstation, "rollcall hosts myservice", " down ")
	for _, machine := range firewalledMachines {
		if dropped := j.Script(machine, "nft list set ip manual dropped"); strings.Contains(dropped, "elements") {
			t.Errorf("the firewall of %s dropped connections:\n%s", machine, dropped)
		}
	}
}
