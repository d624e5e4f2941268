package envoyadmin

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

const maxBootstrapSize = 64 << 20 // In bytes.

// ReadAddress returns the address of the admin interface in a bootstrap file. It returns an error unless that is a plain IP
// address and port, because a Proxy could not stand in for anything else.
func ReadAddress(path string) (netip.AddrPort, error) {
	text, err := reload.ReadFile(path, maxBootstrapSize)
	if err != nil {
		return netip.AddrPort{}, err
	}
	// The rest is not decoded, because it may use extensions whose types this binary lacks.
	var bootstrap struct {
		Admin struct {
			Address json.RawMessage `json:"address"`
		} `json:"admin"`
	}
	if json.Valid(text) { // A YAML parser rejects some valid JSON.
		err = json.Unmarshal(text, &bootstrap)
	} else {
		err = yaml.Unmarshal(text, &bootstrap)
	}
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%s: %w", path, err)
	}
	var address corev3.Address
	decodeErr := protojson.Unmarshal(bootstrap.Admin.Address, &address)
	socket := address.GetSocketAddress()
	addr, err := netip.ParseAddrPort(net.JoinHostPort(socket.GetAddress(), fmt.Sprint(socket.GetPortValue())))
	if decodeErr != nil || err != nil || socket.GetIpv4Compat() {
		return netip.AddrPort{}, fmt.Errorf("%s: want admin.address.socket_address with only an IP address and a port", path)
	}
	return addr, nil
}
