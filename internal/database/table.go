package database

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
)

// Table is a bucket that stores one JSON document of type V per key.
type Table[V any] struct{ Bucket string }

// Read calls accept with each key and its document. If a document cannot be decoded or accept rejects it, Read passes
// the error to skip and continues.
func (t Table[V]) Read(tx *bbolt.Tx, accept func(key string, v V) error, skip func(error)) error {
	b := tx.Bucket([]byte(t.Bucket))
	if b == nil {
		return nil
	}
	return b.ForEach(func(key, doc []byte) error {
		var v V
		err := json.Unmarshal(doc, &v)
		if err == nil {
			err = accept(string(key), v)
		}
		if err != nil {
			skip(err)
		}
		return nil
	})
}

// Write stores the documents in put and deletes the keys in remove.
func (t Table[V]) Write(tx *bbolt.Tx, put map[string]V, remove []string) error {
	b, err := tx.CreateBucketIfNotExists([]byte(t.Bucket))
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(put)) { // Sorted inserts fill the pages sequentially.
		doc, err := json.Marshal(put[key])
		if err = errors.Join(err, b.Put([]byte(key), doc)); err != nil {
			return err
		}
	}
	for _, key := range remove {
		if err := b.Delete([]byte(key)); err != nil {
			return err
		}
	}
	return nil
}

// Transactor runs transactions. *DB and *bbolt.DB implement it.
type Transactor interface {
	View(func(*bbolt.Tx) error) error
	Update(func(*bbolt.Tx) error) error
}
