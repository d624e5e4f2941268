package main

import (
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/eds"
)

const dnsAuthHint = "--dns-allow-cidr NETWORK, once for each network of the resolvers"

// addDNSFlags defines the flags of the DNS server.
func addDNSFlags(fs *pflag.FlagSet, d *eds.DNS) {
	defaults := eds.DefaultOptions().DNS
	cli.AddrPortVar(fs, &d.Address, "dns", "", "address to serve DNS on (UDP and TCP)")
	fs.StringVar(&d.Domain, "dns-domain", defaults.Domain, "DNS domain for services, such as rollcall.internal")
	fs.StringVar(&d.Zone, "dns-zone", "", "zone whose endpoints have priority in SRV records")
	cli.NetworksVar(fs, &d.Allow, "dns-allow-cidr",
		"network that may query --dns, in addition to this machine; repeatable; required unless --dns is a "+
			"loopback address or you pass --insecure")
	fs.IntVar(&d.Rate, "dns-rate", defaults.Rate,
		"maximum responses per second, per network (IPv4 /24, IPv6 /56) over UDP and per address over TCP; 0 "+
			"for no limit")
}
