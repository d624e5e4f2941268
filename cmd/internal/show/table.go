// Package show formats the answers of package client for people: tables, one line for each
// change, and the screen of rollcall watch. The time and the size of the terminal are
// arguments.
package show

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/rollcall-fleet/rollcall/client"
)

// Terminal is a Writer for tables on a terminal: columns that matter less are left out where
// a table is wider, and rows may have colours.
type Terminal struct {
	io.Writer
	Width   int
	Colours bool
}

// colour is a control sequence of ECMA-48; "" for the terminal's own.
type colour string

const (
	red    colour = "\x1b[31m"
	yellow colour = "\x1b[33m"
	grey   colour = "\x1b[90m"
	reset  colour = "\x1b[m"
)

// table has rows of cells; the first row has the headers.
type table struct {
	rows    [][]string
	notes   map[int]string // below the row with this index
	colours map[int]colour // of the row with this index, and of its note
	spare   int            // columns on the right that a narrow terminal does without
	blank   []string       // what a new row has in the column of extra
}

func newTable(headers ...string) *table {
	return &table{rows: [][]string{headers}, notes: make(map[int]string), colours: make(map[int]colour)}
}

// row adds a row, made printable: cells may come from the network.
func (t *table) row(cells ...string) {
	for i, c := range cells {
		cells[i] = client.Printable(c)
		if c == "" {
			cells[i] = "-"
		}
	}
	t.rows = append(t.rows, append(cells, t.blank...))
}

// extra adds a cell to the last row, in a spare column at the right that exists only where a row has one.
func (t *table) extra(header, cell string) {
	if head := t.rows[0]; head[len(head)-1] != header {
		for i := range t.rows {
			t.rows[i] = append(t.rows[i], "-")
		}
		t.rows[0][len(head)] = header
		t.spare, t.blank = t.spare+1, []string{"-"}
	}
	t.rows[len(t.rows)-1][len(t.rows[0])-1] = client.Printable(cell)
}

// note puts text of any length below the last row.
func (t *table) note(text string) { t.notes[len(t.rows)-1] = client.Printable(text) }

// paint gives the last row a colour.
func (t *table) paint(c colour) { t.colours[len(t.rows)-1] = c }

// WriteTo writes t with its columns aligned.
func (t *table) WriteTo(w io.Writer) (int64, error) {
	terminal, _ := w.(Terminal)
	var b bytes.Buffer
	for _, l := range t.lines(terminal.Width) {
		b.WriteString(l.in(terminal.Colours) + "\n")
	}
	n, err := w.Write(b.Bytes())
	return int64(n), err
}

// line is a line of text and its colour.
type line struct {
	text   string
	colour colour
}

func (l line) in(colours bool) string {
	if !colours || l.colour == "" {
		return l.text
	}
	return string(l.colour) + l.text + string(reset)
}

// lines returns the rows with their notes, without spare columns that exceed a width; 0
// stands for any.
func (t *table) lines(width int) (all []line) {
	columns := 0
	for _, cells := range t.rows {
		columns = max(columns, len(cells))
	}
	rows := t.aligned(columns)
	for spare := t.spare; spare > 0 && width > 0 && widest(rows) > width; spare-- {
		columns--
		rows = t.aligned(columns)
	}
	for i, row := range rows {
		all = append(all, line{row, t.colours[i]})
		for _, part := range wrap(t.notes[i], cmp.Or(width, lineWidth)-len(indent)) {
			all = append(all, line{indent + part, t.colours[i]})
		}
	}
	return all
}

// aligned returns the first columns of each row.
func (t *table) aligned(columns int) []string {
	var b bytes.Buffer
	tw := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, cells := range t.rows {
		fmt.Fprintln(tw, strings.Join(cells[:min(columns, len(cells))], "\t"))
	}
	_ = tw.Flush() // a Buffer takes everything
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}

func widest(lines []string) (width int) {
	for _, l := range lines {
		width = max(width, utf8.RuneCountInString(l))
	}
	return width
}

const (
	lineWidth = 80
	indent    = "    "
)

// wrap breaks text between words into lines of width characters at most. A longer word has
// a line of its own.
func wrap(text string, width int) (lines []string) {
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
			lines, line = append(lines, line), ""
		}
		line = strings.TrimPrefix(line+" "+word, " ")
	}
	if line != "" {
		lines = append(lines, line)
	}
	return lines
}

// age formats the rounded time between now and t: 45s, 3m, 5h, 9d.
func age(now, t time.Time) string {
	const day = 24 * time.Hour
	d := now.Sub(t).Abs()
	switch {
	case t.IsZero():
		return ""
	case d.Round(time.Second) < 2*time.Minute:
		return fmt.Sprintf("%ds", d.Round(time.Second)/time.Second)
	case d.Round(time.Minute) < 2*time.Hour:
		return fmt.Sprintf("%dm", d.Round(time.Minute)/time.Minute)
	case d.Round(time.Hour) < 2*day:
		return fmt.Sprintf("%dh", d.Round(time.Hour)/time.Hour)
	default:
		return fmt.Sprintf("%dd", d.Round(day)/day)
	}
}

// short returns the part of a uuid that tables show.
func short(id string) string { return id[:min(len(id), 8)] }
