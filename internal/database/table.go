package database

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"go.etcd.io/bbolt"
)

// Table is a bucket with a JSON document for each key. V is its type.
type Table[V any] struct{ Bucket string }

// Read hands each key and its document to take. A document that cannot be read, or that take refuses, goes to skip:
// it keeps nobody from the others.
func (t Table[V]) Read(tx *bbolt.Tx, take func(key string, v V) error, skip func(error)) error {
	b := tx.Bucket([]byte(t.Bucket))
	if b == nil {
		return nil
	}
	return b.ForEach(func(key, doc []byte) error {
		var v V
		err := json.Unmarshal(doc, &v)
		if err == nil {
			err = take(string(key), v)
		}
		if err != nil {
			skip(err)
		}
		return nil
	})
}

// Write writes some documents, and removes the keys in forget.
func (t Table[V]) Write(tx *bbolt.Tx, put map[string]V, forget []string) error {
	b, err := tx.CreateBucketIfNotExists([]byte(t.Bucket))
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(put)) { // in order, pages are filled one after the other
		doc, err := json.Marshal(put[key])
		if err = errors.Join(err, b.Put([]byte(key), doc)); err != nil {
			return err
		}
	}
	for _, key := range forget {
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
