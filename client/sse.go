package client

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// maxEventBytes limits the size of a server-sent event.
const maxEventBytes = 1 << 20

// decoder reads server-sent events, as defined in section 9.2.6 of the WHATWG HTML standard.
type decoder struct {
	r       *bufio.Reader
	skipLF  bool   // The last line ended in CR, so a following LF belongs to it.
	pastBOM bool   // The first line, which may start with a byte order mark, has been read.
	lastID  string // The last event id, which carries over to later events.
}

func newDecoder(r io.Reader) *decoder { return &decoder{r: bufio.NewReader(r)} }

// next returns the next event that has data. It ignores an event that is cut off by the end of the stream.
func (d *decoder) next() (Event, error) {
	var (
		name    string
		data    []byte
		hasData bool
	)
	for size := 0; ; {
		line, err := d.readLine()
		if err != nil {
			return Event{}, err
		}
		if size += len(line); size > maxEventBytes {
			return Event{}, fmt.Errorf("an event is longer than %d bytes", maxEventBytes)
		}
		if len(line) == 0 {
			if hasData {
				return Event{ID: d.lastID, Name: name, Data: data}, nil
			}
			name, size = "", 0
			continue
		}
		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "event":
			name = string(value)
		case "data":
			if hasData {
				data = append(data, '\n')
			}
			data, hasData = append(data, value...), true
		case "id":
			if !bytes.ContainsRune(value, 0) {
				d.lastID = string(value)
			}
		}
	}
}

// readLine reads a line that ends in LF, CR or CRLF. It returns at a CR without waiting for the next byte.
func (d *decoder) readLine() ([]byte, error) {
	var line []byte
	for {
		b, err := d.r.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return nil, io.EOF
		case err != nil:
			return nil, err
		case b == '\n' && d.skipLF:
			d.skipLF = false
			continue
		}
		d.skipLF = false
		if b == '\n' || b == '\r' {
			d.skipLF = b == '\r'
			if !d.pastBOM {
				d.pastBOM = true
				line = bytes.TrimPrefix(line, []byte("\ufeff"))
			}
			return line, nil
		}
		if line = append(line, b); len(line) > maxEventBytes {
			return nil, fmt.Errorf("a line is longer than %d bytes", maxEventBytes)
		}
	}
}
