package fleet

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// signatureFieldSize is the number of metadata bytes that a signature takes: its JSON key, which is "x", and 86
// characters of base64.
const signatureFieldSize = len(`,"x":""`) + 86

var signatureEncoding = base64.RawStdEncoding.Strict()

// Sign returns a copy of m with an Ed25519 signature. The signature covers the fleet's name, m's ID and every announced
// field, so you must sign m again after any change. Sign encodes the result to check its size, and returns an error if
// m is invalid or does not fit in [MaxMeta] bytes with the signature.
func Sign(fleetName string, m Member, key ed25519.PrivateKey) (Member, error) {
	b, err := m.signedBytes(fleetName)
	if err != nil {
		return m, err
	}
	m.Signature = signatureEncoding.EncodeToString(ed25519.Sign(key, b))
	_, err = Encode(m)
	return m, err
}

// Verify reports whether m has a valid signature, as created by [Sign], from any of the keys.
func Verify(fleetName string, m Member, keys []ed25519.PublicKey) bool {
	signature, err := signatureEncoding.DecodeString(m.Signature)
	if err != nil || len(signature) != ed25519.SignatureSize || len(keys) == 0 {
		return false
	}
	b, err := m.signedBytes(fleetName)
	return err == nil && slices.ContainsFunc(keys, func(k ed25519.PublicKey) bool {
		return ed25519.Verify(k, b, signature)
	})
}

// SignEndpoint returns the signature with which an agent proves that the endpoint at addr is authorised to serve a
// service. It covers only the fleet, the service and the address, so it stays valid when the endpoint's other
// attributes change.
func SignEndpoint(fleetName, service string, addr netip.AddrPort, key ed25519.PrivateKey) string {
	return signatureEncoding.EncodeToString(ed25519.Sign(key, endpointSignedBytes(fleetName, service, addr)))
}

// VerifyEndpoint reports whether m has a valid signature, as created by [SignEndpoint], from any of the keys.
func VerifyEndpoint(fleetName string, m Member, keys []ed25519.PublicKey) bool {
	signature, err := signatureEncoding.DecodeString(m.Signature)
	if err != nil || len(signature) != ed25519.SignatureSize {
		return false
	}
	b := endpointSignedBytes(fleetName, m.Service, m.Endpoint.Addr)
	return slices.ContainsFunc(keys, func(k ed25519.PublicKey) bool { return ed25519.Verify(k, b, signature) })
}

func endpointSignedBytes(fleetName, service string, addr netip.AddrPort) []byte {
	return fmt.Appendf(nil, "rollcall endpoint 1\x00%d\x00%s%d\x00%s%s",
		len(fleetName), fleetName, len(service), service, addr)
}

// signedBytes returns the bytes that m's signature covers. They include the ID, so that another member cannot reuse the
// metadata.
func (m Member) signedBytes(fleetName string) ([]byte, error) {
	m.Signature = ""
	meta, err := Encode(m)
	if err != nil {
		return nil, err
	}
	b := fmt.Appendf(nil, "rollcall member 1\x00%d\x00%s", len(fleetName), fleetName)
	return append(append(b, m.ID[:]...), meta...), nil
}

// checkSignature checks that s is well-formed, without verifying it. The empty string is allowed and means unsigned.
func checkSignature(s string) error {
	if s == "" {
		return nil
	}
	if b, err := signatureEncoding.DecodeString(s); err != nil || len(b) != ed25519.SignatureSize {
		return errors.New("signature is not base64 of 64 bytes")
	}
	return nil
}
