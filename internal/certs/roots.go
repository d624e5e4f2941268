package certs

import (
	"encoding/pem"
	"strings"
)

// ReadAsPEM returns the certificates in a file as PEM text. Everything else in the file, such as a private key, is left
// out, so the result can be published.
func ReadAsPEM(path string) (string, error) {
	list, err := Read(path)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for _, c := range list {
		text.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return text.String(), nil
}
