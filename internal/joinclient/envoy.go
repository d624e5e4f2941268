package joinclient

import (
	"encoding/json"
	"net/netip"
	"path/filepath"
)

// renderEnvoyFiles returns the contents of the xDS files that Envoys on this machine watch for changes, by file name.
// They contain the addresses of the EDS servers and the certificates. The type envoy.Followed describes each file.
func (d Dir) renderEnvoyFiles(s Settings) map[string][]byte {
	type object = map[string]any
	file := func(name string) object { return object{"filename": d.path(name)} }
	secret := func(name string) object {
		return object{"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret", "name": name}
	}
	var endpoints, serverSANs []object
	for _, server := range Distinct(s[edsSetting]) {
		addr, _ := netip.ParseAddrPort(server) // The address was validated by Server.isValid.
		endpoints = append(endpoints, object{
			"endpoint": object{
				"address": object{"socket_address": object{"address": addr.Addr().String(), "port_value": addr.Port()}},
			},
		})
		serverSANs = append(serverSANs,
			object{"san_type": "IP_ADDRESS", "matcher": object{"exact": addr.Addr().String()}})
	}
	servers := object{"@type": "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
		"cluster_name": "xds_cluster",
		"endpoints":    []object{{"lb_endpoints": endpoints}}}
	certificate, ca := secret("certificate"), secret("ca")
	certificate["tls_certificate"] = object{"certificate_chain": file(certFile), "private_key": file(keyFile)}
	ca["validation_context"] = object{"trusted_ca": file(caFile), "match_typed_subject_alt_names": serverSANs}
	files := make(map[string][]byte)
	for name, resource := range map[string]object{
		envoyServersFile: servers,
		envoyCertFile:    certificate,
		envoyCAFile:      ca,
	} {
		// Marshalling strings and numbers cannot fail.
		b, _ := json.MarshalIndent(object{"resources": []object{resource}}, "", "  ")
		files[name] = append(b, '\n')
	}
	return files
}

// EnvoyFilePaths returns the paths of the xDS files for Envoy to watch. Those files exist only on a machine that has
// joined the fleet by invitation, in the directory that holds its credentials. The arguments are the paths of PEM
// files, and ok reports whether they are the CA, certificate and key in such a directory.
func EnvoyFilePaths(caPEM, certPEM, keyPEM string) (serversXDS, certXDS, caXDS string, ok bool) {
	dir := Dir(filepath.Dir(caPEM))
	hasStandardPaths := caPEM == dir.path(caFile) && certPEM == dir.path(certFile) && keyPEM == dir.path(keyFile)
	if !hasStandardPaths || !dir.Joined() {
		return "", "", "", false
	}
	return dir.path(envoyServersFile), dir.path(envoyCertFile), dir.path(envoyCAFile), true
}
