package joinclient

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

// Settings holds the flag defaults that commands read from a Dir, by flag name. Each value is one string or a list of
// strings.
type Settings map[string][]string

// Settings that do not correspond to a flag.
const (
	nameSetting        = "name"
	roleSetting        = "role"
	keysVersionSetting = "keys-since" // Keys.Version of the stored gossip keys.
)

// Settings that correspond to flags, and that this package also reads or updates.
const (
	serverSetting = "server"
	edsSetting    = "eds"
	joinSetting   = "join"
	fleetSetting  = "fleet"
	addrSetting   = "address"
)

// serverLists are the settings that have one address per EDS server, all in the same order.
var serverLists = []string{serverSetting, edsSetting, joinSetting}

// allowedSettings lists every setting, in file order. All others are rejected, because otherwise anyone who can write
// the file could set a flag that runs code as the users who read it.
var allowedSettings = []string{
	nameSetting, roleSetting, fleetSetting, addrSetting, "ip", joinSetting, "gossip-key-file", "eds-pub",
	serverSetting, "ca", "cert", "key", edsSetting, "tls-ca", "tls-cert", "tls-key", keysVersionSetting,
}

// fileSettings maps each setting that refers to a file in the directory to the only file name that it may have.
var fileSettings = map[string]string{
	"gossip-key-file": gossipKeyFile, "eds-pub": edsPublicKeyFile,
	"ca": caFile, "cert": certFile, "key": keyFile, "tls-ca": caFile, "tls-cert": certFile, "tls-key": keyFile,
}

// Settings reads the directory's settings, and expands file names to absolute paths.
func (d Dir) Settings() (Settings, error) {
	text, err := d.read(settingsFile)
	if err != nil {
		return nil, err
	}
	s, err := parseSettings(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.path(settingsFile), err)
	}
	for name, file := range fileSettings {
		if len(s[name]) > 0 {
			s[name] = []string{d.path(file)}
		}
	}
	return s, nil
}

// parseSettings accepts any YAML, because users may edit the file. The libraries cannot share this parser without
// gaining a module, so package machinedir has one for only the form that marshal writes.
func parseSettings(text []byte) (Settings, error) {
	root, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	s := make(Settings)
	for name, value := range yamlfile.Fields(root) {
		if !slices.Contains(allowedSettings, name.Value) {
			return nil, yamlfile.ErrorAt(name, "%q is not allowed in this file: put it in a --config file", name.Value)
		}
		texts, isList := yamlfile.Scalars(value)
		if !isList {
			texts = append(texts, value)
		}
		for _, t := range texts {
			if t.Value == "" {
				return nil, yamlfile.ErrorAt(t, "%s is empty", name.Value)
			}
			if file := fileSettings[name.Value]; file != "" && t.Value != file {
				return nil, yamlfile.ErrorAt(t,
					"%s is %q: want %s, which is in this directory", name.Value, t.Value, file)
			}
			s[name.Value] = append(s[name.Value], t.Value)
		}
	}
	if s.Get(roleSetting) == "" {
		return nil, errors.New("it has no role: run `rollcall leave`, and join again")
	}
	return s, nil
}

// Get returns the value of a single-valued setting, or "" if it is not set.
func (s Settings) Get(name string) string {
	if len(s[name]) == 0 {
		return ""
	}
	return s[name][0]
}

// Name returns the machine's name in the fleet.
func (s Settings) Name() string { return s.Get(nameSetting) }

// Role returns the machine's role.
func (s Settings) Role() Role { return Role(s.Get(roleSetting)) }

// APIs returns the API addresses of the EDS servers, as host:port.
func (s Settings) APIs() (servers []string) {
	for _, url := range s[serverSetting] {
		servers = append(servers, strings.TrimPrefix(url, "https://"))
	}
	return servers
}

func (s Settings) keysVersion() int64 {
	n, _ := strconv.ParseInt(s.Get(keysVersionSetting), 10, 64) // A missing setting gives 0.
	return n
}

// marshal returns the contents of the settings file. Each list is on one line.
func (s Settings) marshal() []byte {
	b := bytes.NewBufferString("# Written by `rollcall join`, and read by all commands of this machine: " +
		"flags, variables and --config come first.\n")
	for _, name := range allowedSettings {
		values, value := s[name], any(s[name])
		if len(values) == 0 {
			continue
		}
		if len(values) == 1 && !slices.Contains(serverLists, name) {
			value = values[0]
		}
		if file := fileSettings[name]; file != "" {
			value = file
		}
		quoted, _ := json.Marshal(value) // Marshalling strings cannot fail, and JSON is valid YAML.
		fmt.Fprintf(b, "%s: %s\n", name, quoted)
	}
	return b.Bytes()
}

// newSettings returns the settings that result from a server's response and the previous settings. keysVersion is the
// version of the machine's gossip keys.
func newSettings(response Response, previous Settings, address string, keysVersion int64) Settings {
	s := Settings{
		nameSetting:  {response.Name},
		roleSetting:  {string(response.Role)},
		fleetSetting: {response.Fleet},
		addrSetting:  {address},
	}
	for name, file := range fileSettings {
		s[name] = []string{file}
	}
	for _, server := range response.Servers {
		s[serverSetting] = append(s[serverSetting], "https://"+server.HTTP)
		s[edsSetting] = append(s[edsSetting], server.XDS)
		s[joinSetting] = append(s[joinSetting], server.Gossip)
	}
	s.keepAbsentServers(previous, response.ServerMachines)
	if len(response.EDSPublic) == 0 {
		delete(s, "eds-pub")
	}
	if response.Role == EDS {
		s["ip"] = []string{address}
	}
	if response.Role.HasGossipKeys() {
		s[keysVersionSetting] = []string{strconv.FormatInt(keysVersion, 10)}
	} else {
		delete(s, joinSetting)
		delete(s, "gossip-key-file")
		delete(s, "eds-pub")
	}
	return s
}

// maxAbsentServers limits how many unreachable EDS servers a machine keeps. A server that was destroyed without a
// revocation never returns, and each such address can delay an Envoy's failover by one connection attempt.
const maxAbsentServers = 3

// keepAbsentServers appends the previous EDS servers whose machines are still in the fleet, because a response lists
// only the reachable ones. Absent servers always go last, so the limit drops those that went away first.
func (s Settings) keepAbsentServers(previous Settings, serverMachines []netip.Addr) {
	listed := len(s[serverSetting])
	mayBeStarting := listed == 1 // Such a server does not know its peers yet, however many are running.
	for i, api := range previous[serverSetting] {
		mayReturn := slices.ContainsFunc(serverMachines, func(ip netip.Addr) bool {
			return isAt(strings.TrimPrefix(api, "https://"), ip)
		})
		hasRoom := len(s[serverSetting]) < listed+maxAbsentServers
		isKept := mayBeStarting || (mayReturn && hasRoom)
		if !isKept || slices.Contains(s[serverSetting], api) {
			continue
		}
		for _, name := range serverLists {
			if i < len(previous[name]) {
				s[name] = append(s[name], previous[name][i])
			}
		}
	}
}

// isValid reports whether all of the server's addresses are valid ip:port pairs.
func (s Server) isValid() bool {
	return !slices.ContainsFunc([]string{s.HTTP, s.XDS, s.Gossip}, func(addr string) bool {
		_, err := netip.ParseAddrPort(addr)
		return err != nil
	})
}

// validate returns an error if the response lacks a field that the machine needs.
func (resp Response) validate() error {
	describesMachine := resp.Name != "" && slices.Contains(Roles, resp.Role)
	describesFleet := resp.Fleet != "" && len(resp.Servers) > 0 && resp.CA != ""
	if !describesMachine || !describesFleet {
		return errors.New("the EDS server's response is incomplete: it may be running a different version")
	}
	if resp.Role.HasGossipKeys() && (resp.Keys == nil || len(resp.Keys.Keys) == 0) {
		return errors.New("the EDS server sent no gossip key: start it with --ip, or with --gossip-key-file")
	}
	return nil
}
