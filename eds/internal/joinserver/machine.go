package joinserver

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// Machine is one that has joined. It is immutable.
type Machine struct {
	Key        string          `json:"Key"` // the checksum of its public key
	Name       string          `json:"Name"`
	Role       joinclient.Role `json:"Role"`
	Address    netip.Addr      `json:"Address"`    // from which it came last
	Invitation string          `json:"Invitation"` // by which it has joined: its first letters, and who made it
	Joined     time.Time       `json:"Joined"`
	Until      time.Time       `json:"Until"`              // when its certificate ends
	Revoked    time.Time       `json:"Revoked,omitzero"`   // when it was revoked
	By         string          `json:"By,omitempty"`       // who did that
	Rotation   *Rotation       `json:"Rotation,omitempty"` // what followed
	Stamp      replica.Stamp   `json:"Stamp"`
}

// Rotation is a new gossip key, since a revoked machine has the others.
type Rotation struct {
	Fingerprint string `json:"Fingerprint"` // of the new key
	API         string `json:"API"`         // the EDS server that has made it, and gives it to the others
	Since       int64  `json:"Since"`       // when, in milliseconds since 1970, and after all earlier ones even if a clock is wrong
}

// keyOf names a public key.
func keyOf(public any) (string, error) {
	ec, ok := public.(*ecdsa.PublicKey)
	if !ok {
		return "", errors.New("the key is none of ECDSA")
	}
	der, err := x509.MarshalPKIXPublicKey(ec)
	if err != nil {
		return "", fmt.Errorf("read the key: %w", err)
	}
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:16]), nil
}

// shortKey tells machines of one name apart.
func shortKey(key string) string { return key[:min(8, len(key))] }

// Version implements share.Record.
func (m Machine) Version() (id string, made replica.Stamp) {
	return replica.FormatID(m.hash()), m.Stamp
}

func (m Machine) hash() uint64 {
	sum := sha256.Sum256([]byte("machine\x00" + m.Key))
	return binary.BigEndian.Uint64(sum[:])
}

// Length implements share.Record.
func (m Machine) Length() int { return 500 + len(m.Name) + len(m.Invitation) + len(m.By) }

// Later implements share.Record.
func (m Machine) Later() bool { return false }

func (m Machine) check() error {
	if m.Key == "" || m.Name == "" || len(m.Key) > 64 {
		return errors.New("it has no key or no name")
	}
	return errors.Join(m.Stamp.Check(), fleet.CheckText("name", m.Name))
}

// Encode writes machines for another EDS server.
func Encode(list []Machine) ([]byte, error) { return json.Marshal(list) }

// Decode reads machines of another EDS server. The error names those that are left out.
func Decode(b []byte) ([]Machine, error) {
	var sent []json.RawMessage
	if err := json.Unmarshal(b, &sent); err != nil {
		return nil, fmt.Errorf("machines of another server: %w", err)
	}
	list, refused := make([]Machine, 0, len(sent)), []error(nil)
	for i, b := range sent {
		var m Machine
		err := json.Unmarshal(b, &m)
		if err == nil {
			err = m.check()
		}
		if err != nil {
			refused = append(refused, fmt.Errorf("machine %d of another server: %w", i, err))
			continue
		}
		list = append(list, m)
	}
	return list, errors.Join(refused[:min(len(refused), 3)]...)
}
