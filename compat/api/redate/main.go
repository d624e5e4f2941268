// Redate moves the validity of every certificate in a copy of a recorded fleet by a number of seconds, and signs the
// certificates again with the fleet's CA. All their other fields keep the bytes that the release wrote.
//
// Usage: redate DIRECTORY SECONDS
package main

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"go.etcd.io/bbolt"
)

// authority is the fleet's CA, as the database and the directory of an EDS server's machine store it.
type authority struct {
	CAs []struct{ Cert, Key []byte } `json:"cas"`
}

// certificate is the outer structure of an X.509 certificate (RFC 5280, section 4.1).
type certificate struct {
	Signed    []asn1.RawValue
	Algorithm asn1.RawValue
	Signature asn1.BitString
}

// validityIndex is the position of the validity among the signed fields of a version 3 certificate.
const validityIndex = 4

type redater struct {
	by  time.Duration
	key crypto.Signer

	// moved maps each old certificate to its replacement. ECDSA signatures are random, and all copies of the CA's
	// certificate must stay identical.
	moved map[string][]byte
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: redate DIRECTORY SECONDS")
	}
	seconds, err := strconv.ParseInt(os.Args[2], 10, 64)
	if err != nil {
		log.Fatalf("read the number of seconds: %v", err)
	}
	r := &redater{by: time.Duration(seconds) * time.Second, moved: make(map[string][]byte)}
	if err := r.moveDatabase(filepath.Join(os.Args[1], "data", "rollcall.db")); err != nil {
		log.Fatalf("move the CA in the database: %v", err)
	}
	if err := filepath.WalkDir(filepath.Join(os.Args[1], "machines"), r.moveFile); err != nil {
		log.Fatalf("move the certificates of the machines: %v", err)
	}
}

func (r *redater) moveDatabase(path string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte("authority"))
		if bucket == nil {
			return errors.New("the bucket authority is missing")
		}
		moved, err := r.moveAuthority(bucket.Get([]byte("secrets")))
		if err != nil {
			return err
		}
		return bucket.Put([]byte("secrets"), moved)
	})
	return errors.Join(err, db.Close())
}

func (r *redater) moveFile(path string, entry fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	move := r.movePEM
	if entry.Name() == "authority" {
		move = r.moveAuthority
	} else if filepath.Ext(path) != ".pem" {
		return nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if content, err = move(content); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, content, 0o600)
}

// moveAuthority replaces the certificate in the document and leaves the rest of it as it is. It also loads the CA's
// key, so it must run before any other certificate is moved.
func (r *redater) moveAuthority(document []byte) ([]byte, error) {
	var a authority
	if err := json.Unmarshal(document, &a); err != nil {
		return nil, err
	}
	if len(a.CAs) != 1 {
		return nil, fmt.Errorf("found %d CAs, want 1", len(a.CAs))
	}
	block, _ := pem.Decode(a.CAs[0].Key)
	if block == nil {
		return nil, errors.New("the CA's key is not PEM")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	var canSign bool
	if r.key, canSign = key.(crypto.Signer); !canSign {
		return nil, fmt.Errorf("a key of type %T cannot sign", key)
	}
	moved, err := r.movePEM(a.CAs[0].Cert)
	if err != nil {
		return nil, err
	}
	encode := base64.StdEncoding.AppendEncode
	return bytes.ReplaceAll(document, encode(nil, a.CAs[0].Cert), encode(nil, moved)), nil
}

func (r *redater) movePEM(text []byte) ([]byte, error) {
	var moved []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			der, err := r.moveCertificate(block.Bytes)
			if err != nil {
				return nil, err
			}
			block.Bytes = der
		}
		moved = append(moved, pem.EncodeToMemory(block)...)
	}
	return moved, nil
}

func (r *redater) moveCertificate(der []byte) ([]byte, error) {
	if moved, ok := r.moved[string(der)]; ok {
		return moved, nil
	}
	var c certificate
	if _, err := asn1.Unmarshal(der, &c); err != nil {
		return nil, err
	}
	var validity struct{ NotBefore, NotAfter time.Time }
	if _, err := asn1.Unmarshal(c.Signed[validityIndex].FullBytes, &validity); err != nil {
		return nil, err
	}
	validity.NotBefore, validity.NotAfter = validity.NotBefore.Add(r.by), validity.NotAfter.Add(r.by)
	encoded, err := asn1.Marshal(validity)
	if err != nil {
		return nil, err
	}
	c.Signed[validityIndex] = asn1.RawValue{FullBytes: encoded}
	signed, err := asn1.Marshal(c.Signed)
	if err != nil {
		return nil, err
	}
	digest := sha256.Sum256(signed)
	signature, err := r.key.Sign(rand.Reader, digest[:], crypto.SHA256)
	if err != nil {
		return nil, err
	}
	c.Signature = asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}
	moved, err := asn1.Marshal(c)
	if err != nil {
		return nil, err
	}
	r.moved[string(der)] = moved
	return moved, nil
}
