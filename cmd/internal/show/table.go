// Package show formats the API responses of package client for people: as tables, as one line per event, and as the
// screen of rollcall watch. The operator commands call it.
//
// The current time and the size of the terminal are passed in, so the output is deterministic.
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

// Terminal marks a Writer as a terminal. Tables written to it drop their optional columns to fit Width, and are
// coloured if Colours is set.
type Terminal struct {
	io.Writer
	Width   int
	Colours bool
}

// colour is an ECMA-48 control sequence. The empty string means the terminal's default colour.
type colour string

const (
	red         colour = "\x1b[31m"
	green       colour = "\x1b[32m"
	cyan        colour = "\x1b[36m"
	yellow      colour = "\x1b[33m"
	grey        colour = "\x1b[90m"
	resetColour colour = "\x1b[m"
)

// table is a text table with aligned columns. The first row holds the headers.
type table struct {
	rows             [][]string
	notes            map[int]string // The note to print below a row, by row index.
	colours          map[int]colour // The colour of a row and its note, by row index.
	optionalColumns  int            // How many of the rightmost columns a narrow terminal may drop.
	extraPlaceholder []string       // The placeholder that new rows get once setExtraCell has added its column.
}

func newTable(headers ...string) *table {
	return &table{rows: [][]string{headers}, notes: make(map[int]string), colours: make(map[int]colour)}
}

// addRow appends a row. It removes control characters, because cells may come from the network.
func (t *table) addRow(cells ...string) {
	for i, c := range cells {
		cells[i] = client.Printable(c)
		if c == "" {
			cells[i] = "-"
		}
	}
	t.rows = append(t.rows, append(cells, t.extraPlaceholder...))
}

// setExtraCell sets a cell of the last row in an optional column at the far right. The column is created on first use,
// so it appears only if some row has a value for it.
func (t *table) setExtraCell(header, cell string) {
	if head := t.rows[0]; head[len(head)-1] != header {
		for i := range t.rows {
			t.rows[i] = append(t.rows[i], "-")
		}
		t.rows[0][len(head)] = header
		t.optionalColumns, t.extraPlaceholder = t.optionalColumns+1, []string{"-"}
	}
	t.rows[len(t.rows)-1][len(t.rows[0])-1] = client.Printable(cell)
}

// setNote puts text below the last row. Long text is wrapped.
func (t *table) setNote(text string) { t.notes[len(t.rows)-1] = client.Printable(text) }

// setColour sets the colour of the last row.
func (t *table) setColour(c colour) { t.colours[len(t.rows)-1] = c }

// WriteTo writes t with its columns aligned.
func (t *table) WriteTo(w io.Writer) (int64, error) {
	terminal, _ := w.(Terminal)
	var b bytes.Buffer
	for _, l := range t.lines(terminal.Width) {
		b.WriteString(l.render(terminal.Colours) + "\n")
	}
	n, err := w.Write(b.Bytes())
	return int64(n), err
}

// line is a line of text and its colour.
type line struct {
	text   string
	colour colour
}

func (l line) render(colours bool) string {
	if !colours || l.colour == "" {
		return l.text
	}
	return string(l.colour) + l.text + string(resetColour)
}

// lines returns the rows and their notes, dropping optional columns until the rows fit in width. A width of 0 means no
// limit.
func (t *table) lines(width int) (all []line) {
	columns := 0
	for _, cells := range t.rows {
		columns = max(columns, len(cells))
	}
	rows := t.alignedRows(columns)
	for optional := t.optionalColumns; optional > 0 && width > 0 && maxLineWidth(rows) > width; optional-- {
		columns--
		rows = t.alignedRows(columns)
	}
	for i, row := range rows {
		all = append(all, line{row, t.colours[i]})
		for _, part := range Wrap(strings.Fields(t.notes[i]), cmp.Or(width, defaultWidth), len(indent), len(indent)) {
			all = append(all, line{part, t.colours[i]})
		}
	}
	return all
}

// alignedRows formats the rows as aligned text, showing only the given number of columns.
func (t *table) alignedRows(columns int) []string {
	var b bytes.Buffer
	tw := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, cells := range t.rows {
		fmt.Fprintln(tw, strings.Join(cells[:min(columns, len(cells))], "\t"))
	}
	_ = tw.Flush() // Writing to a bytes.Buffer cannot fail.
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}

func maxLineWidth(lines []string) (width int) {
	for _, l := range lines {
		width = max(width, utf8.RuneCountInString(l))
	}
	return width
}

const (
	defaultWidth = 80
	indent       = "    "
)

// Wrap joins words into lines of at most width characters, and indents the first and the later lines by the given
// numbers of spaces. A longer word gets a line of its own. To keep a phrase on one line, pass it as one word.
func Wrap(words []string, width, firstIndent, laterIndent int) (lines []string) {
	for i, word := range words {
		switch last := len(lines) - 1; {
		case i == 0:
			lines = append(lines, strings.Repeat(" ", firstIndent)+word)
		case utf8.RuneCountInString(lines[last]+" "+word) <= width:
			lines[last] += " " + word
		default:
			lines = append(lines, strings.Repeat(" ", laterIndent)+word)
		}
	}
	return lines
}

// age formats the time between now and t, which may be in the future, rounded to one unit: 45s, 3m, 5h or 9d. It
// returns "" if t is zero.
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

// abridge joins a list that grows with the fleet, so that its cell does not. The output of -o json has the whole list.
func abridge(items []string) string {
	const maxItems = 3
	if more := len(items) - maxItems; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxItems], ","), more)
	}
	return strings.Join(items, ",")
}

// shortID returns the prefix of a UUID that tables show.
func shortID(id string) string { return id[:min(len(id), 8)] }
