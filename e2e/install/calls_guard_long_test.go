package install

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/internal/calls"
)

// This file has the steps of TestLongServicesCallEachOtherByName that concern the firewall rules.

// The neighbours route the addresses of calls to the worker, each over another network.
const (
	lanNeighbour     = pebble.SpareHost
	directNeighbour  = pebble.FirstEdge  // On a second network, whose addresses look like Docker's.
	bridgedNeighbour = pebble.SecondEdge // Behind a network card that is part of a bridge.
)

var neighbours = []string{lanNeighbour, directNeighbour, bridgedNeighbour}

func (f callsFleet) connectNeighbours() {
	f.Script(lanNeighbour, "ip route add 169.254.80.0/20 via "+f.worker.host)
	for i, neighbour := range []string{directNeighbour, bridgedNeighbour} {
		f.Script(neighbour, fmt.Sprintf(`ip link add eth1 type veth peer name eth%d netns %s
			ip address add 172.30.%[1]d.2/24 dev eth1; ip link set eth1 up
			ip route add 169.254.80.0/20 via 172.30.%[1]d.1`, i+1, f.Network.Namespace(f.Index[f.worker.host])))
	}
	f.worker.sh(`ip address add 172.30.1.1/24 dev eth1; ip link set eth1 up
		ip link add br-ex type bridge; ip link set eth2 master br-ex up
		ip address add 172.30.2.1/24 dev br-ex; ip link set br-ex up`)
}

// assertNeighboursAreDropped requires a timeout, because even a refusal would show that a packet got through.
func (f callsFleet) assertNeighboursAreDropped(when string) {
	f.worker.awaitSuccess(callCart)
	cacheAddress := calls.AddressOf("cache").String() + ":6379"
	var dialing sync.WaitGroup
	for _, neighbour := range neighbours {
		for _, address := range []string{"169.254.80.80:80", "169.254.80.80:18080", "169.254.80.81:6379", calls.TCPListener, cacheAddress} {
			dialing.Go(func() {
				ctx, cancel := context.WithTimeout(f.T.Context(), time.Second)
				defer cancel()
				conn, err := f.Dialer(neighbour)(ctx, "tcp", address)
				if err == nil {
					_ = conn.Close()
				}
				if !os.IsTimeout(err) {
					f.T.Errorf("%s, %s connects to %s with the error %v, want a timeout", when, neighbour, address, err)
				}
			})
		}
	}
	dialing.Wait()
}

// letNeighboursInWithoutGuard is the control, which shows that only the rules keep the neighbours out.
func (f callsFleet) letNeighboursInWithoutGuard() {
	const restart = "; systemctl restart rollcall-calls-network"
	m := f.worker
	m.sh("sed -i.good 's/drop$/accept/' /usr/lib/rollcall/calls.nft" + restart)
	for _, neighbour := range neighbours {
		f.AwaitOutput(neighbour, "curl -sSf -m 10 --noproxy '*' -H 'Host: cart' http://169.254.80.80/", "cart")
		f.AwaitOutput(neighbour, "redis-cli -h 169.254.80.81 ping", "NOAUTH")
	}
	m.sh(restoreRules + "; sed -i.good '1,/rollcall_replies/s/drop$/accept/' /usr/lib/rollcall/calls.nft" + restart)
	f.assertNeighboursAreDropped("with only the tables that outlive nft")
	m.sh(restoreRules + restart)
	f.assertNeighboursAreDropped("with the guard")
	m.mentions("curl -sS http://172.17.0.1:18080/ || echo exit code $?", "exit code 7") // Nothing listens on Docker's bridge.
}

// allowLinkLocalAddresses follows the page on a machine whose firewall treats link-local addresses as Oracle Cloud's does.
func (f callsFleet) allowLinkLocalAddresses() {
	m := f.worker
	const block = `iptables -I OUTPUT -d 169.254.0.0/16 -p tcp -j REJECT --reject-with tcp-reset
		iptables -I INPUT ! -i lo -d 169.254.0.0/16 -j REJECT`
	rules := docs.CommandsStarting(f.T, docs.CallsPage, "iptables")
	allow := strings.Join(rules, "\n")

	m.sh(block)
	m.sh("! " + callCartFromContainer)
	m.mentions("rollcall init --calls", append(rules, "firewall probably blocks")...)
	m.sh(allow)
	if output := m.sh("rollcall init --calls"); strings.Contains(output, "Warning") {
		f.T.Errorf("init warns although the firewall allows calls:\n%s", output)
	}
	m.sh(callCartFromContainer)
	f.assertNeighboursAreDropped("with the page's rules")
	m.sh(strings.ReplaceAll(block+"\n"+allow, " -I ", " -D "))
}

// restoreRemovedAddresses checks that the advice of calls_down repairs both missing addresses and a stopped Envoy.
func (f callsFleet) restoreRemovedAddresses() {
	m := f.worker
	m.sh("ip address flush dev lo to 169.254.80.80/31")
	m.mentions("rollcall init --calls", "has been removed", repairCalls)
	m.sh(repairCalls)
	m.awaitSuccess(callCart)

	m.sh("systemctl stop rollcall-calls; " + repairCalls)
	m.awaitSuccess(callCart)
}

func (f callsFleet) allowInUFW() {
	m := f.worker
	// ufw must not load modules or apply settings, because the kernel is that of the real machine.
	m.sh(`sed -i -E 's/^(IPT_SYSCTL|IPT_MODULES)=.*/\1=""/; s/^IPV6=.*/IPV6=no/' /etc/default/ufw
		ufw logging off; ufw allow from 10.0.0.5; ufw --force enable`)
	m.mentions(callCartFromContainer+" -m 1 || echo exit code $?", "exit code 28") // The call times out.
	output := m.mentions("rollcall init --calls", "ufw is active", "169.254.80.81 port 6379")
	m.sh(strings.Join(regexp.MustCompile(`ufw allow .*`).FindAllString(output, -1), "\n"))
	m.sh(callCartFromContainer)
	m.mentions("docker run --rm my/curl curl -sS -m 10 http://"+calls.AddressOf("cache").String()+":6379/ || echo exit code $?", "exit code 52") // Redis hangs up.
	f.assertNeighboursAreDropped("with ufw's rules")
	m.sh("ufw disable; systemctl restart nftables")
	f.assertNeighboursAreDropped("after a reload of the firewall")
	m.sh(callCartFromContainer)
}

// loseGuard kills the process that owns the rules, while they cannot be loaded again.
func (f callsFleet) loseGuard() {
	m := f.worker
	m.sh(unsupportedRules + "; systemctl kill --signal KILL rollcall-calls-network")
	const nothingListens = "! (ip address; ss -Hltn) | grep 169.254.80"
	m.awaitSuccess(nothingListens)
	m.sh("! systemctl start rollcall-calls")
	m.sh("timeout 60 systemctl restart docker; " + nothingListens) // The unit's retries must not hold Docker up.
	m.sh(restoreRules)
	f.assertNeighboursAreDropped("after the guard has recovered")
}
