package envoy

import (
	"errors"
	"fmt"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// Followed holds the paths of files that Envoy watches ("follows") and reloads while it runs. Without them, Envoy reads
// its bootstrap and the PEM files of Options.TLS only at startup. An empty path means that there is no such file.
//
// Each file holds an xDS DiscoveryResponse. Update these files, and the files that they refer to, by renaming a new
// file into place.
type Followed struct {
	// Servers is the path of the list of EDS servers, a ClusterLoadAssignment named xds_cluster. It is not used with
	// REST.
	Servers string
	// Certificate is the path of a Secret named "certificate" with the client certificate that Envoy presents to the
	// EDS servers. The certificates that it presents to HTTPS callers come from HTTPS.SecretsSocket instead.
	Certificate string
	// CA is the path of a Secret named "ca" with the EDS servers' CAs and the names to expect in their certificates.
	CA string
	// Listeners is the path of a file that holds the output of the function Listeners. It is only used with
	// Options.HTTPS.
	Listeners string
}

// Listeners returns the content for the file at o.Followed.Listeners: the listeners that o.HTTPS describes.
//
// When that file changes, most connections are unaffected. Envoy only closes those that were accepted with a
// certificate whose host names or paths have changed, after its default drain time of ten minutes.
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

// watchServersFile makes c, the cluster through which Envoy reaches the EDS servers, load their addresses from the file
// at path. Envoy cannot fetch those addresses from the servers themselves, so a file is the only dynamic source that it
// allows for this cluster.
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
