package database

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
)

// The layout of a bbolt file, version 2 (go.etcd.io/bbolt/internal/common). Numbers
// are in the machine's byte order.
const (
	magic         = 0xED0CDAED
	formatVersion = 2
	// A page starts with its number (8 bytes), its type (2), its number of entries (2), and the number of overflow
	// pages that continue it (4).
	pageHeaderSize   = 16
	elementSize      = 16 // An entry in a branch or leaf page.
	metaSize         = 64
	bucketHeaderSize = 16 // A bucket header: root, sequence.

	branchPage   = 0x01
	leafPage     = 0x02
	freelistPage = 0x10

	bucketFlag = 0x01
	noFreelist = ^uint64(0)

	firstDataPage = 2 // Pages 0 and 1 are the meta pages.
)

var byteOrder = binary.NativeEndian

// meta is the content of a meta page. bbolt has two, and writes them alternately.
type meta struct {
	pageSize uint64
	// root and freelist are page numbers. pageCount is the number of pages that the database has allocated, so every
	// valid page number is less than it.
	root, freelist, pageCount uint64
	transaction               uint64
}

// checker validates a bbolt file before bbolt opens it, because bbolt panics on a damaged file.
//
// The file is an array of pages. A meta page points to the root of a B+tree, whose branch pages point to further pages
// and whose leaf pages hold keys and values. A value can be a bucket, which is the root of another tree. The checker
// walks all these trees, and then verifies that none of their pages is on the free list. It reads each page at most
// once, so time and memory are bounded by the size of the file.
type checker struct {
	file io.ReaderAt
	meta
	seen []bool
	todo []subtree
}

// subtree is a page to visit, with the range of keys that it may contain.
type subtree struct {
	page           uint64
	minKey, endKey []byte // Keys must be at least minKey and less than endKey. Nil means that there is no limit.
}

// checkFile validates the structure of a bbolt file, using ordinary reads instead of mmap. A file that passes cannot
// make bbolt panic or loop. It also reports whether one of the two meta pages is damaged, which bbolt tolerates.
func checkFile(file io.ReaderAt, size int64) (oneMetaDamaged bool, err error) {
	m, oneMetaDamaged, err := readMeta(file, size)
	if err != nil {
		return oneMetaDamaged, err
	}
	if m.pageCount < firstDataPage || m.pageCount > uint64(size)/m.pageSize {
		return oneMetaDamaged, fmt.Errorf("%d bytes are missing at its end", int64(m.pageCount*m.pageSize)-size)
	}
	c := &checker{
		file: file,
		meta: m,
		seen: make([]bool, m.pageCount),
		todo: []subtree{{page: m.root}},
	}
	for len(c.todo) > 0 {
		next := c.todo[len(c.todo)-1]
		c.todo = c.todo[:len(c.todo)-1]
		if err := c.visit(next); err != nil {
			return oneMetaDamaged, fmt.Errorf("page %d: %w", next.page, err)
		}
	}
	if err := c.checkFreelist(); err != nil {
		return oneMetaDamaged, fmt.Errorf("list of free pages: %w", err)
	}
	return oneMetaDamaged, nil
}

// readMeta returns the meta page that bbolt would use, which is the newest valid one, and whether the other one is
// damaged.
func readMeta(file io.ReaderAt, size int64) (best meta, oneMetaDamaged bool, err error) {
	first, err := metaAt(file, 0)
	validCount := 0
	if err == nil {
		best, validCount = first, 1
	}
	// The second meta page starts one page into the file. If the first is damaged, the page size is unknown, so
	// try each size that bbolt supports: the powers of two from 1 KiB to 16 MiB.
	for pageSize := int64(1024); pageSize <= 1024<<14 && pageSize+pageHeaderSize+metaSize <= size; pageSize <<= 1 {
		if validCount > 0 && first.pageSize != uint64(pageSize) {
			continue
		}
		second, err2 := metaAt(file, pageSize)
		if err2 != nil || second.pageSize != uint64(pageSize) {
			continue
		}
		if validCount == 0 || second.transaction > best.transaction {
			best = second
		}
		validCount++
		break
	}
	if validCount == 0 {
		return best, false, err
	}
	return best, validCount == 1, nil
}

// metaAt reads and validates the meta page at offset. After the page header, it contains the magic number (at byte 0),
// the format version (4), the page size (8), the root page (16), the free list's page (32), the page count (40), the
// transaction ID (48) and a checksum (56).
func metaAt(file io.ReaderAt, offset int64) (meta, error) {
	b := make([]byte, metaSize)
	if _, err := file.ReadAt(b, offset+pageHeaderSize); err != nil {
		return meta{}, errors.New("it is too short for its header")
	}
	sum := fnv.New64a()
	sum.Write(b[:metaSize-8])
	m := meta{
		pageSize:    uint64(byteOrder.Uint32(b[8:])),
		root:        byteOrder.Uint64(b[16:]),
		freelist:    byteOrder.Uint64(b[32:]),
		pageCount:   byteOrder.Uint64(b[40:]),
		transaction: byteOrder.Uint64(b[48:]),
	}
	switch {
	case byteOrder.Uint32(b) != magic:
		return meta{}, errors.New("it is not a database")
	case byteOrder.Uint32(b[4:]) != formatVersion:
		return meta{}, fmt.Errorf("its format is version %d: want %d", byteOrder.Uint32(b[4:]), formatVersion)
	case byteOrder.Uint64(b[metaSize-8:]) != sum.Sum64():
		return meta{}, errors.New("the checksums of its headers do not match")
	case m.pageSize < 1024 || m.pageSize > 1024<<14 || m.pageSize&(m.pageSize-1) != 0:
		return meta{}, fmt.Errorf("its page size is %d", m.pageSize)
	}
	return m, nil
}

// readPage reads a page with its overflow pages. It fails if any of them has been read before.
func (c *checker) readPage(id uint64) ([]byte, error) {
	if id < firstDataPage || id >= c.pageCount {
		return nil, fmt.Errorf("it is outside of the file's %d pages", c.pageCount)
	}
	header := make([]byte, pageHeaderSize)
	if _, err := c.file.ReadAt(header, int64(id*c.pageSize)); err != nil {
		return nil, err
	}
	if headerID := byteOrder.Uint64(header); headerID != id {
		return nil, fmt.Errorf("its header names page %d", headerID)
	}
	pages := uint64(byteOrder.Uint32(header[12:])) + 1 // This page and its overflow pages.
	if pages > c.pageCount-id {
		return nil, fmt.Errorf("its %d pages reach beyond the end", pages)
	}
	for i := id; i < id+pages; i++ {
		if c.seen[i] {
			return nil, errors.New("it is used twice")
		}
		c.seen[i] = true
	}
	b := make([]byte, pages*c.pageSize)
	_, err := c.file.ReadAt(b, int64(id*c.pageSize))
	return b, err
}

// visit checks one page of a tree, and queues its children.
func (c *checker) visit(tree subtree) error {
	b, err := c.readPage(tree.page)
	if err != nil {
		return err
	}
	switch byteOrder.Uint16(b[8:]) { // The type in the page header.
	case branchPage:
		return c.checkBranch(b, tree)
	case leafPage:
		return c.checkLeaf(b, tree)
	default:
		return fmt.Errorf("its type is %#x", byteOrder.Uint16(b[8:]))
	}
}

// checkBranch checks a branch page and queues its children. Each entry holds the position of a key (4 bytes), the key's
// size (4) and the number of a child page (8). The child contains the keys from this entry's key up to the next
// entry's.
func (c *checker) checkBranch(b []byte, tree subtree) error {
	count := int(byteOrder.Uint16(b[10:]))
	if count == 0 {
		return errors.New("it has no pages below it")
	}
	if pageHeaderSize+count*elementSize > len(b) {
		return fmt.Errorf("its %d entries do not fit in", count)
	}
	children := make([]subtree, 0, count)
	var previous []byte
	for i := range count {
		e := b[pageHeaderSize+i*elementSize:]
		key, err := entryData(e, uint64(byteOrder.Uint32(e)), byteOrder.Uint32(e[4:]))
		if err != nil {
			return err
		}
		if i > 0 {
			children[i-1].endKey = key
		}
		if err := checkKeyOrder(previous, key, tree); err != nil {
			return err
		}
		previous = key
		children = append(children, subtree{page: byteOrder.Uint64(e[8:]), minKey: key, endKey: tree.endKey})
	}
	c.todo = append(c.todo, children...)
	return nil
}

// checkKeyOrder checks that key sorts after previous and is within the range of its page.
func checkKeyOrder(previous, key []byte, tree subtree) error {
	switch {
	case len(key) == 0:
		return errors.New("a key is empty")
	case previous != nil && bytes.Compare(previous, key) >= 0,
		tree.minKey != nil && bytes.Compare(key, tree.minKey) < 0,
		tree.endKey != nil && bytes.Compare(key, tree.endKey) >= 0:
		return errors.New("its keys are not in order")
	default:
		return nil
	}
}

// checkLeaf checks a leaf page and the buckets in it. Each entry holds flags, the position of a key, the key's size and
// the value's size, in 4 bytes each. The value follows the key.
func (c *checker) checkLeaf(b []byte, tree subtree) error {
	count := int(byteOrder.Uint16(b[10:]))
	if pageHeaderSize+count*elementSize > len(b) {
		return fmt.Errorf("its %d entries do not fit in", count)
	}
	var previous []byte
	for i := range count {
		e := b[pageHeaderSize+i*elementSize:]
		flags, pos, keySize, valueSize := byteOrder.Uint32(e),
			uint64(byteOrder.Uint32(e[4:])), byteOrder.Uint32(e[8:]), byteOrder.Uint32(e[12:])
		key, err := entryData(e, pos, keySize)
		if err != nil {
			return err
		}
		if err := checkKeyOrder(previous, key, tree); err != nil {
			return err
		}
		previous = key
		value, err := entryData(e, pos+uint64(keySize), valueSize)
		if err != nil {
			return err
		}
		switch flags {
		case 0: // An ordinary value.
		case bucketFlag:
			if err := c.checkBucket(value); err != nil {
				return fmt.Errorf("bucket %.40q: %w", key, err)
			}
		default:
			return fmt.Errorf("an entry has the flags %#x", flags)
		}
	}
	return nil
}

// checkBucket queues a bucket's root page. If the root in the bucket header is 0, the bucket is inline: its only page
// follows the header, and is checked directly.
func (c *checker) checkBucket(value []byte) error {
	if len(value) < bucketHeaderSize {
		return errors.New("its description is truncated")
	}
	if root := byteOrder.Uint64(value); root != 0 {
		c.todo = append(c.todo, subtree{page: root})
		return nil
	}
	page := value[bucketHeaderSize:]
	if len(page) < pageHeaderSize || byteOrder.Uint16(page[8:]) != leafPage {
		return errors.New("its inline page is not a leaf")
	}
	return c.checkLeaf(page, subtree{})
}

// entryData returns the size bytes at offset pos from the start of an entry.
func entryData(entry []byte, pos uint64, size uint32) ([]byte, error) {
	end := pos + uint64(size)
	if end > uint64(len(entry)) {
		return nil, errors.New("an entry reaches beyond its page")
	}
	return entry[pos:end:end], nil
}

// checkFreelist verifies that no page on the free list is in use.
func (c *checker) checkFreelist() error {
	if c.freelist == noFreelist {
		return nil
	}
	b, err := c.readPage(c.freelist)
	if err != nil {
		return err
	}
	if byteOrder.Uint16(b[8:]) != freelistPage {
		return fmt.Errorf("page %d is of another type", c.freelist)
	}
	count, ids := uint64(byteOrder.Uint16(b[10:])), b[pageHeaderSize:]
	if count == 0xFFFF { // The count overflowed, and is stored in the first element.
		count, ids = byteOrder.Uint64(ids), ids[8:]
	}
	if count > uint64(len(ids))/8 {
		return fmt.Errorf("its %d entries do not fit in", count)
	}
	for i := range count {
		id := byteOrder.Uint64(ids[8*i:])
		if id < firstDataPage || id >= c.pageCount || c.seen[id] {
			return fmt.Errorf("page %d is in use, listed twice or outside of the file", id)
		}
		c.seen[id] = true
	}
	return nil
}
