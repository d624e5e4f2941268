package gossip

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

const (
	newKeySize     = 32       // In bytes, for AES-256.
	maxKeyFileSize = 64 << 10 // In bytes.
)

// NewKey returns a new random gossip key, encoded in base64 as it appears in a key file.
func NewKey() (string, error) {
	key := make([]byte, newKeySize)
	if _, err := rand.Read(key); err != nil {
		return "", fmt.Errorf("make a gossip key: %w", err)
	}
	return base64.StdEncoding.EncodeToString(key), nil
}

// ReadKeyFile reads gossip keys from a file with one base64-encoded key of 16, 24 or 32 bytes per line. The first key
// is the primary key, which is used for encryption. Blank lines and comments starting with # are ignored. A file
// without any key is an error. Errors never contain key material.
func ReadKeyFile(path string) ([][]byte, error) {
	file, err := reload.ReadFile(path, maxKeyFileSize)
	if err != nil {
		return nil, fmt.Errorf("gossip key file: %w", err)
	}
	keys, err := parseKeys(file)
	if err != nil {
		return nil, fmt.Errorf("gossip key file %s: %w", path, err)
	}
	return keys, nil
}

func parseKeys(file []byte) ([][]byte, error) {
	var keys [][]byte
	err := textfile.Lines(file, func(line string) error {
		key, err := base64.StdEncoding.DecodeString(textfile.WithoutComment(line))
		if err != nil {
			return errors.New("want a key in base64, as `rollcall keygen gossip` writes it")
		}
		if err := memberlist.ValidateKey(key); err != nil {
			return fmt.Errorf("the key is %d bytes long: want 16, 24 or 32", len(key))
		}
		keys = append(keys, key)
		return nil
	})
	if err == nil && len(keys) == 0 {
		err = errors.New("it contains no key: create one with `rollcall keygen gossip`")
	}
	return keys, err
}
