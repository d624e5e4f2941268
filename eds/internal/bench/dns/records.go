package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/readers/dns"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/internal/sys/gctune"
)

// endpointAddr returns the IP address of one endpoint of a service.
func endpointAddr(service, endpoint int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(service / 250), byte(service % 250), byte(endpoint + 1)})
}

// writeFiles writes CoreDNS's zone file and configuration, and the queries for dnsperf. CoreDNS listens on the second
// of serverPorts.
func writeFiles(dir string) error {
	var zone, queries strings.Builder
	zone.WriteString("$ORIGIN rollcall.\n$TTL 1\n@ SOA rollcall. hostmaster.rollcall. 1 60 60 60 1\n@ NS rollcall.\n")
	for s := range serviceCount {
		for e := range endpointsPerService {
			fmt.Fprintf(&zone, "svc-%d A %s\n", s, endpointAddr(s, e))
		}
		fmt.Fprintf(&queries, "svc-%d.rollcall A\n", s)
	}
	for name, text := range map[string]string{
		"zone": zone.String(), "queries": queries.String(),
		"Corefile": fmt.Sprintf("rollcall:%d {\n\tbind 127.0.0.1\n\tfile %s\n}\n",
			serverPorts[1], filepath.Join(dir, "zone")),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// serveRollcall runs rollcall's DNS server with the same records that CoreDNS gets.
func serveRollcall(ctx context.Context, addr string) error {
	gctune.ForServer()
	s, err := dns.New(dns.Options{
		Domain:  dns.DefaultDomain,
		Rate:    1 << 30, // High enough that no query is rate-limited.
		Refused: func(string) {},
		Logger:  slog.Default(),
	})
	if err != nil {
		return err
	}
	udp, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	var list []registry.Service
	for i := range serviceCount {
		svc := registry.Service{Name: fmt.Sprintf("svc-%d", i)}
		for e := range endpointsPerService {
			endpoint := registrytest.Endpoint(netip.AddrPortFrom(endpointAddr(i, e), 80).String())
			endpoint.ID = uuid.New()
			svc.Endpoints = append(svc.Endpoints, endpoint)
		}
		list = append(list, svc)
	}
	s.Update(registrytest.Settled(list...))
	go s.Run(ctx)
	s.ServeUDP(ctx, udp.(*net.UDPConn))
	return nil
}
