package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// maxFileSize is the size limit of a certificate file, in bytes.
const maxFileSize = 4 << 20

// quotes are the characters that templates may leave around a PEM block.
const quotes = `"'`

// readPEM reads a file and normalizes it with NormalizePEM.
func readPEM(path string) ([]byte, error) {
	file, err := reload.ReadFile(path, maxFileSize)
	if err != nil {
		return nil, err
	}
	text := NormalizePEM(file)
	// The comments around a block may be in any encoding.
	if !bytes.Contains(text, []byte("-----BEGIN ")) && textfile.Check(text) != nil {
		return nil, fmt.Errorf("%s is not PEM text: convert it to PEM if it is binary, or else save it as UTF-8", path)
	}
	return text, nil
}

// NormalizePEM repairs what would stop encoding/pem from finding a block: byte order marks, indentation, non-breaking
// spaces copied from a web page, and a missing newline between concatenated files.
func NormalizePEM(file []byte) (text []byte) {
	for line := range bytes.Lines(textfile.Normalize(file)) {
		line = bytes.ReplaceAll(line, []byte("\u00a0"), []byte(" "))
		text = append(append(text, bytes.Trim(line, "\ufeff \t\r\n")...), '\n')
	}
	return bytes.ReplaceAll(text, []byte("----------BEGIN "), []byte("-----\n-----BEGIN "))
}

// Read returns the certificates in a PEM file. If only some can be parsed, it returns those with a reload.Incomplete
// error.
func Read(path string) ([]*x509.Certificate, error) {
	text, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	certs, err := parseCertificates(text)
	if err == nil && len(certs) == 0 {
		err = errors.New("it holds no PEM certificate")
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	if err != nil && len(certs) > 0 {
		err = &reload.Incomplete{Err: err}
	}
	return certs, err
}

// parseCertificates returns the valid certificates in text, and an error that describes the first invalid one.
func parseCertificates(text []byte) (certs []*x509.Certificate, err error) {
	var block []byte                            // The current block, or nil between blocks.
	startLine, lineNumber, badBlocks := 0, 0, 0 // startLine is where the current block starts.
	finish := func() {
		cert, blockErr := parseBlock(block)
		if cert != nil {
			certs = append(certs, cert)
		}
		if blockErr != nil {
			if badBlocks++; badBlocks == 1 {
				err = fmt.Errorf("line %d: the certificate there cannot be read: %w", startLine, blockErr)
			}
		}
		block = nil
	}
	for line := range bytes.Lines(text) {
		lineNumber++
		isBegin, isEnd := bytes.HasPrefix(bytes.TrimLeft(line, quotes),
			[]byte("-----BEGIN ")), bytes.HasPrefix(line, []byte("-----END "))
		if isBegin {
			finish() // The previous block may have had no END line.
		}
		if block == nil {
			startLine = lineNumber
		}
		if isBegin || isEnd || block != nil {
			block = append(block, line...)
		}
		if isEnd {
			finish()
		}
	}
	finish()
	if badBlocks > 1 {
		err = fmt.Errorf("%w (and %d more)", err, badBlocks-1)
	}
	return certs, err
}

// parseBlock parses one PEM block. It returns nil for a block that is not a certificate, such as a key.
func parseBlock(block []byte) (*x509.Certificate, error) {
	if !bytes.Contains(block, []byte("CERTIFICATE-----")) {
		return nil, nil
	}
	b, _ := pem.Decode(block)
	switch {
	case strings.IndexByte(quotes, block[0]) >= 0:
		return nil, errors.New("it is in quotes, like a JSON or YAML string: write the raw text, as `jq -r` does")
	case b == nil:
		return nil, errors.New("a line of it is missing or damaged")
	case b.Type != "CERTIFICATE" || len(b.Headers) > 0:
		return nil, fmt.Errorf("it is a %s block with additional data: extract the certificate with `openssl x509`",
			b.Type)
	}
	return x509.ParseCertificate(b.Bytes)
}

// NormalizedCopy returns a normalized copy of a PEM file, for software such as Envoy that skips a block that is
// indented or follows a byte order mark. It returns nil if the file has no such block and can be used as it is.
func NormalizedCopy(path string) ([]byte, error) {
	file, err := reload.ReadFile(path, maxFileSize)
	if text := NormalizePEM(file); countBlocks(text) > countBlocks(file) {
		return text, nil
	}
	return nil, err
}

func countBlocks(text []byte) (blocks int) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks++
	}
	return blocks
}
