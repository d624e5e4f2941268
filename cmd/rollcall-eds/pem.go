package main

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// pemFile is a PEM file that a bootstrap refers to. Envoy and gRPC read it themselves, and silently skip blocks that
// are indented or follow a byte order mark.
type pemFile struct {
	flag   string
	path   *string
	secret bool // Whether this is a private key, which is never copied.
}

func pemFiles(tls *envoy.TLS) []pemFile {
	return []pemFile{{"--tls-ca", &tls.CA, false}, {"--tls-cert", &tls.Cert, false}, {"--tls-key", &tls.Key, true}}
}

// normalizePEMFiles replaces each file in which Envoy would skip a certificate with a cleaned-up temporary copy. remove
// deletes the copies. A file that cannot be read or copied is an error if strict is set. Otherwise it is only a
// warning, and Envoy decides whether it can use the file.
func (b *bootstrapFlags) normalizePEMFiles(strict bool, warn func(message string, _ ...any)) (remove func(), err error) {
	var copies []string
	remove = func() {
		for _, path := range copies {
			_ = os.Remove(path)
		}
	}
	var errs []error
	for _, f := range pemFiles(&b.opts.TLS) {
		if *f.path == "" {
			continue
		}
		copyPath, err := f.normalizedCopy()
		if copyPath != "" {
			*f.path, copies = copyPath, append(copies, copyPath)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.flag, err))
		}
	}
	if strict && len(errs) > 0 {
		return remove, cli.Usage(errors.Join(errs...))
	}
	for _, err := range errs {
		warn(err.Error())
	}
	return remove, nil
}

// normalizedCopy returns the path of a cleaned-up copy of the file, or "" if it made none. The error describes a
// problem with the file or with copying it, and may accompany a path.
func (f pemFile) normalizedCopy() (copyPath string, err error) {
	normalized, err := certs.NormalizedCopy(*f.path) // Nil if the file needs no cleaning up.
	switch {
	case f.secret && normalized != nil:
		return "", f.formatError()
	case f.secret:
		return "", err
	}
	_, err = certs.Read(*f.path) // Only to find certificates that cannot be parsed.
	if normalized == nil {
		return "", err
	}
	copyPath, writeErr := writeTemp(normalized)
	if writeErr != nil {
		return "", errors.Join(err, f.formatError(), fmt.Errorf("cannot create a corrected copy: %w", writeErr))
	}
	return copyPath, err
}

func (f pemFile) formatError() error {
	return fmt.Errorf("%s contains indentation, a byte order mark, UTF-16 or non-breaking spaces: Envoy and gRPC "+
		"skip such content, so save the file as plain ASCII", *f.path)
}

// writeTemp writes text to a new temporary file that only this user can read.
func writeTemp(text []byte) (path string, err error) {
	f, err := os.CreateTemp("", "rollcall-*.pem")
	if err != nil {
		return "", err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// warnAboutPEM warns about PEM content that Envoy or gRPC would skip.
func warnAboutPEM(tls envoy.TLS, out io.Writer) {
	for _, f := range pemFiles(&tls) {
		normalized, err := certs.NormalizedCopy(*f.path)
		if err != nil { // The flag is not set, or the file is on another machine.
			continue
		}
		if !f.secret {
			_, err = certs.Read(*f.path)
		}
		if normalized != nil {
			err = errors.Join(err, f.formatError())
		}
		if err != nil {
			fmt.Fprintf(out, "rollcall: %s: %v\n", f.flag, err)
		}
	}
}
