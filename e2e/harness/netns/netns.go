// Package netns simulates several hosts on one machine, for the end-to-end tests and benchmarks. Each host is a network
// namespace with one address. A bridge in a separate namespace connects the hosts, and none of them can reach the
// machine's own network. The package can cut links, drop packets and add firewall rules. It requires root, ip and nft.
package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// namespacePrefix starts the name of every namespace that this package creates. It is followed by the process ID.
const namespacePrefix = "rollcall-"

// Net is a set of connected hosts. It is safe for concurrent use.
type Net struct {
	name  string
	hosts int
	ipv6  bool
}

var networkCount atomic.Int32 // Number of networks that this process has created, used to name them.

// New creates n hosts, numbered from 0, with addresses starting at 10.77.0.1.
func New(ctx context.Context, n int) (*Net, error) { return create(ctx, n, false) }

// NewIPv6 is like New, but the addresses start at fd77::1.
func NewIPv6(ctx context.Context, n int) (*Net, error) { return create(ctx, n, true) }

func create(ctx context.Context, n int, ipv6 bool) (*Net, error) {
	if err := checkPrerequisites(); err != nil {
		return nil, err
	}
	removeStaleNamespaces(ctx)
	net := &Net{name: fmt.Sprintf("%s%d-%d", namespacePrefix, os.Getpid(), networkCount.Add(1)), hosts: n, ipv6: ipv6}
	if err := net.build(ctx); err != nil {
		return nil, errors.Join(err, net.Close())
	}
	return net, nil
}

// checkPrerequisites returns an error if the process is not root or a required tool is missing.
func checkPrerequisites() error {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces require root: run the tests as root")
	}
	for _, tool := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("network namespaces require the program %s (Debian: iproute2, nftables): %w", tool, err)
		}
	}
	return nil
}

func (n *Net) build(ctx context.Context) error {
	bridge := n.bridge()
	steps := []string{
		"netns add " + bridge, "-n " + bridge + " link add br0 type bridge", "-n " + bridge + " link set br0 up",
	}
	for i := range n.hosts {
		ns, port := n.Namespace(i), fmt.Sprintf("port%d", i)
		steps = append(steps, "netns add "+ns,
			fmt.Sprintf("-n %s link add eth0 type veth peer name %s netns %s", ns, port, bridge),
			fmt.Sprintf("-n %s link set %s master br0 up", bridge, port),
			fmt.Sprintf("-n %s addr add %s dev eth0", ns, n.ipAddrArgs(i)),
			fmt.Sprintf("-n %s link set lo up", ns), fmt.Sprintf("-n %s link set eth0 up", ns))
	}
	for _, step := range steps {
		if err := run(ctx, "ip", strings.Fields(step)...); err != nil {
			return err
		}
	}
	return nil
}

func (n *Net) bridge() string { return n.name + "-br" }

// Namespace returns the name of host i's namespace.
func (n *Net) Namespace(i int) string { return n.name + "-" + strconv.Itoa(i) }

// Addr returns host i's IP address.
func (n *Net) Addr(i int) string {
	if n.ipv6 {
		return fmt.Sprintf("fd77::%x", i+1)
	}
	return fmt.Sprintf("10.77.0.%d", i+1)
}

// ipAddrArgs returns host i's address as arguments for `ip addr add`. For IPv6, nodad skips duplicate address detection
// so that the address is usable immediately.
func (n *Net) ipAddrArgs(i int) string {
	if n.ipv6 {
		return n.Addr(i) + "/64 nodad"
	}
	return n.Addr(i) + "/24"
}

// Command returns the command line that runs a program on host i.
func (n *Net) Command(i int, program string, args ...string) (string, []string) {
	return "ip", append([]string{"netns", "exec", n.Namespace(i), program}, args...)
}

// Cut disconnects host i from the network or, if disconnect is false, reconnects it.
func (n *Net) Cut(ctx context.Context, i int, disconnect bool) error {
	state := "up"
	if disconnect {
		state = "down"
	}
	return run(ctx, "ip", "-n", n.bridge(), "link", "set", fmt.Sprintf("port%d", i), state)
}

// SetPacketLoss randomly drops the given percentage of host i's incoming packets. Zero removes the rule.
func (n *Net) SetPacketLoss(ctx context.Context, i, percent int) error {
	// Declaring a table before deleting it removes earlier rules, without an error if there were none.
	rules := "table inet loss\ndelete table inet loss\n"
	if percent > 0 {
		rules += fmt.Sprintf("table inet loss { chain in { type filter hook input priority 0; "+
			"iifname \"eth0\" numgen random mod 100 < %d drop; }; }\n", percent)
	}
	return n.nft(ctx, i, rules)
}

// Reject adds a firewall rule on host i that rejects its outgoing TCP connections to the given ports. The rejectType is
// "tcp reset" or "icmp port-unreachable", or "" to remove the rule. UDP is not affected.
func (n *Net) Reject(ctx context.Context, i int, rejectType string, ports ...int) error {
	if rejectType != "" {
		rejectType = "reject with " + rejectType
	}
	return n.filterPorts(ctx, i, rejectType, ports)
}

// Drop is like Reject, but silently drops the packets.
func (n *Net) Drop(ctx context.Context, i int, ports ...int) error {
	return n.filterPorts(ctx, i, "drop", ports)
}

func (n *Net) filterPorts(ctx context.Context, i int, verdict string, ports []int) error {
	rules := "table inet refuse\ndelete table inet refuse\n"
	if verdict != "" {
		list := strings.Trim(strings.ReplaceAll(fmt.Sprint(ports), " ", ","), "[]")
		family := ""
		if strings.Contains(verdict, "icmp") {
			family = "meta nfproto ipv4 "
		}
		rules += fmt.Sprintf("table inet refuse { chain out { type filter hook output priority 0; "+
			"oifname \"eth0\" %stcp dport { %s } %s; }; }\n", family, list, verdict)
	}
	return n.nft(ctx, i, rules)
}

// DropUDP starts or stops dropping all UDP packets that host i sends. TCP is not affected.
func (n *Net) DropUDP(ctx context.Context, i int, drop bool) error {
	rules := "table inet mute\ndelete table inet mute\n"
	if drop {
		rules += "table inet mute { chain out { type filter hook output priority 0; oifname \"eth0\" meta l4proto " +
			"udp drop; }; }\n"
	}
	return n.nft(ctx, i, rules)
}

// Partition drops all packets between host i and otherHosts, and leaves their other links intact. If otherHosts is
// empty, it removes the rule.
func (n *Net) Partition(ctx context.Context, i int, otherHosts ...int) error {
	return n.filterHosts(ctx, i, "drop", []string{"input", "output"}, otherHosts)
}

// RejectHosts adds a firewall rule on host i that rejects TCP and UDP from otherHosts (chain "input") or to them (chain
// "output"). Like the default of nftables and iptables, it rejects with ICMP "port unreachable", which the kernel
// rate-limits. If otherHosts is empty, it removes the rule.
func (n *Net) RejectHosts(ctx context.Context, i int, chain string, otherHosts ...int) error {
	return n.filterHosts(ctx, i, "meta l4proto { tcp, udp } reject", []string{chain}, otherHosts)
}

func (n *Net) filterHosts(ctx context.Context, i int, verdict string, chains []string, otherHosts []int) error {
	var rules strings.Builder
	rules.WriteString("table inet wall\ndelete table inet wall\n")
	if len(otherHosts) > 0 {
		addrs := make([]string, len(otherHosts))
		for k, other := range otherHosts {
			addrs[k] = n.Addr(other)
		}
		family := map[bool]string{false: "ip", true: "ip6"}[n.ipv6]
		for _, chain := range chains {
			side := map[string]string{"input": "saddr", "output": "daddr"}[chain]
			rules.WriteString(fmt.Sprintf("table inet wall { chain %s { type filter hook %[1]s priority 0; "+
				"%s %s { %s } %s; }; }\n", chain, family, side, strings.Join(addrs, ", "), verdict))
		}
	}
	return n.nft(ctx, i, rules.String())
}

// nft loads nftables rules on host i.
func (n *Net) nft(ctx context.Context, i int, rules string) error {
	cmd := exec.CommandContext(ctx, "ip", "netns", "exec", n.Namespace(i), "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("nft on host %d: %w: %s", i, err, out)
	}
	return nil
}

// Dialer returns a dial function that connects from host i. The connections can be used from any goroutine.
func (n *Net) Dialer(i int) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = n.Within(i, func() (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
}

// Within calls f on host i. The sockets that f opens stay on that host, and can be used from any goroutine.
func (n *Net) Within(i int, f func() error) error {
	done := make(chan error, 1)
	GoOnDisposableThread(func() {
		if err := enterNamespace(n.Namespace(i)); err != nil {
			done <- err
			return
		}
		done <- f()
	})
	return <-done
}

func enterNamespace(namespace string) error {
	f, err := os.Open("/run/netns/" + namespace)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("setns", unix.Setns(int(f.Fd()), unix.CLONE_NEWNET))
}

// Close removes all hosts. The kernel keeps a namespace alive until the last process in it exits.
func (n *Net) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var errs []error
	for i := range n.hosts {
		errs = append(errs, removeNamespace(ctx, n.Namespace(i)))
	}
	return errors.Join(append(errs, removeNamespace(ctx, n.bridge()))...)
}

func removeNamespace(ctx context.Context, namespace string) error {
	if _, err := os.Stat("/run/netns/" + namespace); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return run(ctx, "ip", "netns", "del", namespace)
}

// removeStaleNamespaces removes the namespaces left behind by processes that no longer exist.
func removeStaleNamespaces(ctx context.Context) {
	entries, err := os.ReadDir("/run/netns")
	if err != nil {
		return // There are no namespaces.
	}
	for _, e := range entries {
		rest, ours := strings.CutPrefix(e.Name(), namespacePrefix)
		pid, err := strconv.Atoi(strings.SplitN(rest, "-", 2)[0])
		if ours && err == nil && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			_ = removeNamespace(ctx, e.Name()) // Another process may be removing it concurrently.
		}
	}
}

func run(ctx context.Context, program string, args ...string) error {
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
