package envoy

import (
	"errors"
	"fmt"
	"path/filepath"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// Followed lists files that Envoy watches and reloads while it runs. In contrast, it reads the bootstrap and the files
// in TLS only at startup. Each file holds a DiscoveryResponse. Update these files, and the files that they refer to, by
// renaming a new file into place.
type Followed struct {
	Servers     string // A ClusterLoadAssignment named xds_cluster that lists the EDS servers. Not used with REST.
	Certificate string // A Secret named certificate that holds Envoy's client certificate.
	// A Secret named ca that holds the EDS servers' CAs and the names to expect in their certificates.
	CA        string
	Listeners string // The output of the function Listeners. Only used with HTTPS.
}

// Listeners returns the listeners for o.HTTPS, as the content of the file Followed.Listeners. When the file changes,
// Envoy only drains the connections of certificates whose names or paths have changed, and gives them ten minutes.
func Listeners(o Options) ([]byte, error) {
	o = o.withDefaults()
	if err := o.check(); err != nil {
		return nil, err
	}
	if o.HTTPS == nil {
		return nil, errors.New("watched listeners require HTTPS, which is not set")
	}
	b := &builder{Options: o}
	var resources []proto.Message
	for _, l := range b.httpsListeners() {
		resources = append(resources, l)
	}
	return b.encodeDiscoveryResponse(resources...)
}

// CertificateFile returns the content of the file Certificate.Followed, which will be stored at path. It contains the
// PEM chain and the path of the key. Existing connections are not affected when the file changes.
//
// The content makes Envoy watch the directory of path, which should contain nothing else. By default Envoy would watch
// the key, and would load a renewed key before the matching chain has been written.
func CertificateFile(path string, chain []byte, key string) ([]byte, error) {
	return new(builder).encodeDiscoveryResponse(&tlsv3.Secret{Name: certificateSecret,
		Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: &tlsv3.TlsCertificate{
			CertificateChain: &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: chain}},
			PrivateKey:       fileSource(key),
			WatchedDirectory: &corev3.WatchedDirectory{Path: filepath.Dir(path)},
		}}})
}

// encodeDiscoveryResponse encodes resources in the format of the files that Envoy watches.
func (b *builder) encodeDiscoveryResponse(resources ...proto.Message) ([]byte, error) {
	response := &discoveryv3.DiscoveryResponse{}
	for _, r := range resources {
		response.Resources = append(response.Resources, b.Any(r))
	}
	json, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(response)
	if err = errors.Join(b.Err, err); err != nil {
		return nil, fmt.Errorf("encode a watched file for envoy: %w", err)
	}
	return json, nil
}

// The names of the SDS secrets.
const (
	certificateSecret = "certificate"
	caSecret          = "ca"
)

func watchedFileSource(path string) *corev3.ConfigSource {
	return &corev3.ConfigSource{
		ResourceApiVersion: corev3.ApiVersion_V3,
		ConfigSourceSpecifier: &corev3.ConfigSource_PathConfigSource{
			PathConfigSource: &corev3.PathConfigSource{Path: path},
		},
	}
}

// watchServersFile makes the EDS servers' own cluster load its endpoints from a file, which is the only kind of EDS
// that Envoy allows for that cluster.
func watchServersFile(c *clusterv3.Cluster, path string) {
	c.ClusterDiscoveryType, c.LoadAssignment = &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS}, nil
	c.EdsClusterConfig = &clusterv3.Cluster_EdsClusterConfig{EdsConfig: watchedFileSource(path)}
}

// watchSecrets makes Envoy load its certificate and CAs from the watched files in f, where those are set.
func (f Followed) watchSecrets(c *tlsv3.CommonTlsContext) {
	if f.Certificate != "" {
		c.TlsCertificates = nil
		c.TlsCertificateSdsSecretConfigs = []*tlsv3.SdsSecretConfig{
			{Name: certificateSecret, SdsConfig: watchedFileSource(f.Certificate)},
		}
	}
	if f.CA != "" {
		c.ValidationContextType = &tlsv3.CommonTlsContext_ValidationContextSdsSecretConfig{
			ValidationContextSdsSecretConfig: &tlsv3.SdsSecretConfig{Name: caSecret, SdsConfig: watchedFileSource(f.CA)},
		}
	}
}
