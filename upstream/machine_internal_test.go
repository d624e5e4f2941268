package upstream

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
)

const savedSettings = `role: "upstream"
fleet: "shop"
address: "10.0.0.7"
join: ["10.0.0.5:7946"]
eds-pub: "eds.pub"
server: ["https://10.0.0.5:8080"]
`

// useMachineDir points ROLLCALL_JOINED at a new directory with these files.
func useMachineDir(t *testing.T, files map[string]string) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("ROLLCALL_JOINED", dir)
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// describeRegistration says how a listener on a machine at 10.0.0.7 would register. It opens no socket.
func describeRegistration(listener string, svc Service, opts []Option) string {
	ln := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(listener))
	o := newOptions(opts)
	o.host = hostos.Simulated(simnet.New(1).AddMachine(netip.MustParseAddr("10.0.0.7")).StartProcess())
	if err := o.applyMachine(ln, &svc); err != nil {
		return "error: " + err.Error()
	}
	endpoint, err := endpointAddr(ln, o.advertise)
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprintf("endpoint=%s gossip=%s announced=%s; seeds=%s fleet=%s keys=%s eds=%s; location=%s/%s;",
		endpoint, o.gossipAddr, o.gossipAdvertise, o.seeds, o.fleet, filepath.Base(o.trust.keyFile),
		filepath.Base(o.trust.edsKeyFile), svc.Region, svc.Zone)
}

func TestWithMachineFillsInWhatNoOtherOptionSets(t *testing.T) {
	const everywhere, ignored = "[::]:9001", "fleet= keys=. eds=.; location=/;"
	joined := map[string]string{"machine.yaml": savedSettings, "location.json": `{"region":"eu","zone":"eu-1"}`}
	with := func(name, text string) map[string]string {
		files := maps.Clone(joined)
		files[name] = text
		return files
	}
	edited := func(from, to string) map[string]string {
		return with("machine.yaml", strings.Replace(savedSettings, from, to, 1))
	}
	behindNAT := with("addresses.json", `{"public_ip":"203.0.113.7"}`)
	addr := netip.MustParseAddrPort
	for name, tt := range map[string]struct {
		files    map[string]string
		listener string
		service  Service
		option   Option
		want     string
	}{
		"laptop":            {want: "endpoint=127.0.0.1:9001 gossip=invalid AddrPort announced=invalid AddrPort; seeds=[127.0.0.1:7946] " + ignored},
		"laptop, own seed":  {option: WithSeeds("localhost:1"), want: "endpoint=127.0.0.1:9001"},
		"laptop, an IP":     {listener: "10.0.0.7:9001", want: "endpoint=10.0.0.7:9001"},
		"joined":            {files: joined, want: "endpoint=10.0.0.7:9001 gossip=10.0.0.7:0 announced=invalid AddrPort; seeds=[10.0.0.5:7946] fleet=shop keys=gossip.key eds=eds.pub; location=eu/eu-1;"},
		"NAT":               {files: behindNAT, want: "endpoint=203.0.113.7:9001 gossip=10.0.0.7:0 announced=203.0.113.7:0;"},
		"NAT, own address":  {files: behindNAT, listener: "10.0.0.7:9001", want: "endpoint=203.0.113.7:9001 gossip=10.0.0.7:0 announced=203.0.113.7:0;"},
		"another machine":   {files: behindNAT, listener: "10.0.0.9:6379", want: "endpoint=10.0.0.9:6379 gossip=10.0.0.7:0 announced=203.0.113.7:0;"},
		"second interface":  {files: edited("10.0.0.7", "10.1.0.7"), listener: "10.0.0.7:9001", want: "endpoint=10.0.0.7:9001 gossip=10.0.0.7:0 announced=invalid"},
		"WithAdvertise":     {files: joined, option: WithAdvertise(addr("192.0.2.1:80")), want: "endpoint=192.0.2.1:80 gossip=10.0.0.7:0"},
		"WithGossip":        {files: joined, option: WithGossip(addr("0.0.0.0:7950")), want: "gossip=0.0.0.0:7950 announced=10.0.0.7:0;"},
		"gossip advertised": {files: behindNAT, option: WithGossipAdvertise(addr("192.0.2.1:1")), want: "announced=192.0.2.1:1;"},
		"WithEDSKeyFile":    {files: joined, option: WithEDSKeyFile("mine.pub"), want: "keys=gossip.key eds=mine.pub;"},
		"WithEDSKeys":       {files: joined, option: WithEDSKeys(make(ed25519.PublicKey, 32)), want: "keys=gossip.key eds=.;"},
		"no EDS keys":       {files: edited("eds-pub", "# eds-pub"), want: "keys=gossip.key eds=.;"},
		"WithSeeds":         {files: joined, option: WithSeeds("127.0.0.1:1"), want: "seeds=[127.0.0.1:1] " + ignored},
		"WithKeys":          {files: joined, option: WithKeys(make([]byte, 32)), want: "seeds=[127.0.0.1:7946] " + ignored},
		"WithKeyFile":       {files: joined, option: WithKeyFile("mine.key"), want: "seeds=[127.0.0.1:7946] fleet= keys=mine.key eds=.;"},
		"WithFleet":         {files: joined, option: WithFleet("test"), want: "seeds=[127.0.0.1:7946] fleet=test keys=. eds=.;"},
		"own zone":          {files: joined, service: Service{Zone: "eu-2"}, want: "location=eu/eu-2;"},
		"same region":       {files: joined, service: Service{Region: "eu"}, want: "location=eu/eu-1;"},
		"another region":    {files: joined, service: Service{Region: "us"}, want: "location=us/;"},
		"damaged location":  {files: with("location.json", "{"), option: WithLogger(slog.New(slog.DiscardHandler)), want: "location=/;"},

		"a remote seed":    {files: joined, option: WithSeeds("10.9.0.5:7946"), want: "error: listener on [::]:9001 is on every interface"},
		"loopback":         {files: joined, listener: "127.0.0.1:9001", want: "error: the other machines of this fleet cannot reach"},
		"a lost address":   {files: edited("10.0.0.7", "10.0.0.8"), want: "error: this machine does not have its saved address 10.0.0.8"},
		"no gossip keys":   {files: with("machine.yaml", "role: \"envoy\"\nserver: [\"a\"]"), want: "role envoy, which cannot register"},
		"damaged settings": {files: edited(`"shop"`, "shop"), want: "machine.yaml: line 2"},
	} {
		t.Run(name, func(t *testing.T) {
			useMachineDir(t, tt.files)
			if tt.listener == "" {
				tt.listener = everywhere
			}
			opts := []Option{WithMachine()}
			if tt.option != nil {
				opts = append(opts, tt.option)
			}
			for range 2 { // The order of the options must not matter.
				if got := describeRegistration(tt.listener, tt.service, opts); !strings.Contains(got, tt.want) {
					t.Errorf("got  %s\nwant %s", got, tt.want)
				}
				slices.Reverse(opts)
			}
		})
	}
}

func TestChecksReadTheMachineDirectoryOnlyWithTheOption(t *testing.T) {
	shop := Service{Name: "shop"}
	everywhere, loopback := netip.MustParseAddrPort("[::]:9001"), netip.MustParseAddrPort("127.0.0.1:9001")
	useMachineDir(t, nil)
	if with, without := Check(everywhere, shop, WithMachine()), Check(everywhere, shop); with != nil || without == nil {
		t.Errorf("a listener on every interface gives %v with the option, and %v without it", with, without)
	}
	useMachineDir(t, map[string]string{"machine.yaml": "damaged"})
	for _, check := range []func(netip.AddrPort, Service, ...Option) error{Check, CheckEndpoint} {
		if with, without := check(loopback, shop, WithMachine()), check(loopback, shop); with == nil || without != nil {
			t.Errorf("a damaged directory gives %v with the option, and %v without it", with, without)
		}
	}
}
