// Command image builds rollcall's container image for each architecture, without a container daemon. It writes a
// multi-architecture OCI layout, and one archive per architecture for `docker load` and `podman load`.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the ID of the user that runs the server. It is numeric because the image has no /etc/passwd.
const user = 65532

func main() {
	build := flag.String("build", "", "folder with linux-ARCH/rollcall-eds of each architecture")
	out := flag.String("out", "", "folder to write to")
	version := flag.String("version", "", "version of the program, and tag of the image")
	flag.Parse()
	if err := run(*build, *out, *version); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(build, out, version string) error {
	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	tagName := strings.ReplaceAll(version, "+", "-") // A tag cannot contain a plus sign.
	tag, err := name.NewTag("rollcall:" + tagName)
	if err != nil {
		return err
	}
	index := v1.ImageIndex(empty.Index)
	for _, arch := range []string{"amd64", "arm64"} {
		program, err := os.ReadFile(filepath.Join(build, "linux-"+arch, "rollcall-eds"))
		if err != nil {
			return err
		}
		img, err := image(program, arch, version, time.Unix(epoch, 0).UTC())
		if err != nil {
			return err
		}
		archive := filepath.Join(out, fmt.Sprintf("rollcall_%s_image_%s.tar", strings.TrimPrefix(version, "v"), arch))
		if err := tarball.WriteToFile(archive, tag, img); err != nil {
			return err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add:        img,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	// Podman and skopeo expect a single named entry, from which they choose the architecture.
	named := v1.Descriptor{Annotations: map[string]string{"org.opencontainers.image.ref.name": tagName}}
	_, err = layout.Write(filepath.Join(out, "oci"),
		mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: index, Descriptor: named}))
	return err
}

func image(program []byte, arch, version string, date time.Time) (v1.Image, error) {
	files, err := layer(program, date)
	if err != nil {
		return nil, err
	}
	compressed, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files)), nil
	})
	if err != nil {
		return nil, err
	}
	img, err := mutate.Append(empty.Image, mutate.Addendum{
		Layer:   compressed,
		History: v1.History{Created: v1.Time{Time: date}, CreatedBy: "make release"},
	})
	if err != nil {
		return nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Created = "linux", arch, v1.Time{Time: date}
	config.Config = v1.Config{
		Entrypoint:   []string{"/rollcall"},
		Cmd:          []string{"eds"},
		User:         fmt.Sprintf("%d:%d", user, user),
		Env:          []string{"ROLLCALL_DATA_DIR=/data", "ROLLCALL_JOINED=/data/machine"},
		Volumes:      map[string]struct{}{"/data": {}},
		ExposedPorts: map[string]struct{}{"7946/tcp": {}, "7946/udp": {}, "8080/tcp": {}, "18000/tcp": {}},
		Healthcheck: &v1.HealthConfig{
			Test:     []string{"CMD", "/rollcall", "healthcheck"},
			Interval: 10 * time.Second,
			Timeout:  5 * time.Second,
			Retries:  3,
		},
		Labels: map[string]string{
			"org.opencontainers.image.title":   "rollcall",
			"org.opencontainers.image.version": version,
		},
	}
	return mutate.ConfigFile(img, config)
}

// authorities returns Mozilla's root CAs as PEM. Without them, the server could not connect to any HTTPS address.
// Mozilla trusts some roots only for certificates issued before a certain date. A PEM file cannot express that, and
// those certificates stay valid for months, so these roots are included without the restriction.
func authorities() []byte {
	var b bytes.Buffer
	for root := range bundle.Roots() {
		// Writing to a buffer cannot fail.
		_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})
	}
	return b.Bytes()
}

// layer returns a tar archive with the binary, the root CAs and an empty data directory.
func layer(program []byte, date time.Time) ([]byte, error) {
	var b bytes.Buffer
	w, cas := tar.NewWriter(&b), authorities()
	for _, f := range []struct {
		tar.Header
		content []byte
	}{
		{tar.Header{Name: "etc/", Typeflag: tar.TypeDir, Mode: 0o755}, nil},
		{tar.Header{Name: "etc/ssl/", Typeflag: tar.TypeDir, Mode: 0o755}, nil},
		{tar.Header{Name: "etc/ssl/certs/", Typeflag: tar.TypeDir, Mode: 0o755}, nil},
		{tar.Header{
			Name:     "etc/ssl/certs/ca-certificates.crt",
			Typeflag: tar.TypeReg,
			Mode:     0o644,
			Size:     int64(len(cas)),
		}, cas},
		{tar.Header{
			Name:     "data/",
			Typeflag: tar.TypeDir,
			Mode:     0o700,
			Uid:      user,
			Gid:      user,
		}, nil},
		{tar.Header{
			Name:     "rollcall",
			Typeflag: tar.TypeReg,
			Mode:     0o755,
			Size:     int64(len(program)),
		}, program},
	} {
		f.ModTime = date
		if err := w.WriteHeader(&f.Header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}
