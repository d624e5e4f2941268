package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

func newGRPC() *cobra.Command {
	c := &cobra.Command{
		Use:   "grpc",
		Short: cli.EDSCommands["grpc"],
		Example: `  eval "$(rollcall grpc env)"
  rollcall grpc bootstrap --eds 10.0.0.5:18000 > xds.json`,
		Args: cli.NoArgs,
		RunE: cli.Help,
	}
	c.AddCommand(newGRPCBootstrap(), newGRPCEnv())
	return c
}

func newGRPCBootstrap() *cobra.Command {
	var flags grpcFlags
	c := &cobra.Command{
		Use:   "bootstrap",
		Short: "Write a bootstrap to standard output",
		Long: `Writes the bootstrap file for $GRPC_XDS_BOOTSTRAP. With it, a gRPC application can dial
xds:///SERVICE to reach a service's endpoints without a proxy.`,
		Example: `  rollcall grpc bootstrap > xds.json
  rollcall grpc bootstrap --eds eds.example.org:18000 --tls-ca ca.pem --tls-cert client.pem --tls-key client-key.pem`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := flags.bootstrap()
			if err != nil {
				return err
			}
			flags.warn(c.ErrOrStderr())
			_, err = c.OutOrStdout().Write(b)
			return err
		},
	}
	flags.add(c.Flags())
	return c
}

func newGRPCEnv() *cobra.Command {
	var flags grpcFlags
	c := &cobra.Command{
		Use:   "env",
		Short: "Write a bootstrap to the cache and print the shell command that makes gRPC use it",
		Example: `  eval "$(rollcall grpc env)"
  eval "$(rollcall grpc env --eds eds.example.org:18000)"`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := flags.bootstrap()
			if err != nil {
				return err
			}
			flags.warn(c.ErrOrStderr())
			file, err := writeCachedBootstrap(b)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "export GRPC_XDS_BOOTSTRAP=%s\n", shellword.QuoteAlways(file))
			return err
		},
	}
	flags.add(c.Flags())
	return c
}

// writeCachedBootstrap writes b to the user's cache directory and returns the path. The file is named after a hash of
// its content, so it never overwrites a bootstrap that another application uses.
func writeCachedBootstrap(b []byte) (file string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a directory for the bootstrap: %w; use rollcall grpc bootstrap to write it to "+
			"standard output", err)
	}
	dir := filepath.Join(cache, "rollcall")
	sum := sha256.Sum256(b)
	file = filepath.Join(dir, fmt.Sprintf("grpc-%x.json", sum[:8]))
	if have, err := os.ReadFile(file); err == nil && bytes.Equal(have, b) {
		return file, nil
	}
	err = errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(file, b, 0o600))
	return file, err
}

// grpcFlags holds the flags that describe a gRPC xDS bootstrap.
type grpcFlags struct {
	eds      []string
	nodeID   string
	locality grpcLocality
	tls      envoy.TLS
}

func (g *grpcFlags) add(fs *pflag.FlagSet) {
	fs.StringSliceVar(&g.eds, "eds", []string{envoy.DefaultGRPCServer},
		"EDS servers, as host:port; for failover, use one DNS name that resolves to all of them")
	fs.StringVar(&g.nodeID, "node-id", "grpc", "ID with which the application identifies itself to the EDS servers")
	cli.LocationVars(fs, &g.locality.Region, &g.locality.Zone, "the application")
	cli.FileVar(fs, &g.tls.CA, "tls-ca",
		"PEM file with the CA certificates that verify the EDS servers; enables TLS", cli.Certificate)
	cli.FileVar(fs, &g.tls.Cert, "tls-cert",
		"PEM client certificate chain to present to the EDS servers", cli.Certificate)
	cli.FileVar(fs, &g.tls.Key, "tls-key", "PEM private key for --tls-cert", cli.Secret)
}

// serverFeatures makes grpc-go before 1.54 and grpcio before 1.51 use xDS version 3 (gRFC A30).
var serverFeatures = []string{"xds_v3"}

// These types form the JSON bootstrap of a gRPC client (gRFC A27 and A65). The node's locality is always included,
// because grpc-js fails without it.
type (
	grpcBootstrap struct {
		Servers []grpcServer `json:"xds_servers"`
		Node    grpcNode     `json:"node"`
	}
	grpcServer struct {
		URI         string            `json:"server_uri"`
		Credentials []grpcCredentials `json:"channel_creds"`
		Features    []string          `json:"server_features"`
	}
	grpcCredentials struct {
		Type   string   `json:"type"`
		Config *grpcTLS `json:"config,omitempty"`
	}
	grpcTLS struct {
		CA   string `json:"ca_certificate_file"`
		Cert string `json:"certificate_file,omitempty"`
		Key  string `json:"private_key_file,omitempty"`
	}
	grpcNode struct {
		ID       string       `json:"id"`
		Locality grpcLocality `json:"locality"`
	}
	grpcLocality struct {
		Region string `json:"region,omitempty"`
		Zone   string `json:"zone,omitempty"`
	}
)

// warn prints warnings about flags that do not work as the user may expect. In particular, a list of EDS servers gives
// little failover: under gRFC A71, a client only leaves the first server while a resource that it needs is missing from
// its cache.
func (g *grpcFlags) warn(w io.Writer) {
	warnAboutPEM(g.tls, w)
	if len(g.eds) < 2 {
		return
	}
	_, port, _ := net.SplitHostPort(g.eds[0]) // bootstrap has already validated the address.
	fmt.Fprintf(w, "rollcall: once it has endpoints, a gRPC application stays with %s and gets no updates if that "+
		"EDS server dies; "+
		"use one DNS name that resolves to all EDS servers, such as --eds eds.example.org:%s\n", g.eds[0], port)
}

func (g *grpcFlags) bootstrap() ([]byte, error) {
	credentials := grpcCredentials{Type: "insecure"}
	if g.tls != (envoy.TLS{}) {
		files, err := absoluteTLSPaths(g.tls)
		if err != nil {
			return nil, cli.Usage(err)
		}
		credentials = grpcCredentials{Type: "tls", Config: files}
	}
	if len(g.eds) == 0 || g.nodeID == "" {
		return nil, cli.Usage(errors.New("--eds or --node-id is empty"))
	}
	boot := grpcBootstrap{Node: grpcNode{g.nodeID, g.locality}}
	for _, server := range g.eds {
		if _, _, err := userinput.HostPort(server, 0); err != nil {
			return nil, cli.Usage(fmt.Errorf("--eds is %q: %w", server, err))
		}
		boot.Servers = append(boot.Servers, grpcServer{server, []grpcCredentials{credentials}, serverFeatures})
	}
	b, err := json.MarshalIndent(boot, "", "  ")
	return append(b, '\n'), err
}

// absoluteTLSPaths returns the TLS files with absolute paths, so that the bootstrap works from any working directory.
func absoluteTLSPaths(tls envoy.TLS) (*grpcTLS, error) {
	if tls.CA == "" || (tls.Cert == "") != (tls.Key == "") {
		return nil, errors.New("TLS needs --tls-ca, and --tls-cert and --tls-key must be set together")
	}
	files := &grpcTLS{tls.CA, tls.Cert, tls.Key}
	for _, path := range []*string{&files.CA, &files.Cert, &files.Key} {
		if *path == "" {
			continue
		}
		full, err := filepath.Abs(*path)
		if err != nil {
			return nil, err
		}
		*path = full
	}
	return files, nil
}
