package show

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Screen is what rollcall watch shows on a terminal.
type Screen struct {
	Server      string
	Services    map[string]client.Service
	Events      []string // Lines formatted by Event, oldest first.
	StaleReason string   // Why the content may be out of date, or "".
	Colours     bool
}

// maxShownEvents is the number of events shown below the endpoints.
const maxShownEvents = 8

// Lines renders s as at most height lines of at most width columns. If the table does not fit, its last line says how
// many lines were omitted.
func (s Screen) Lines(now time.Time, width, height int) []string {
	head, hosts := hostsTable(now, s.Services, true /* withService */)
	var table []line
	for _, l := range head {
		table = append(table, line{l, ""})
	}
	table = append(table, hosts.lines(width)...)
	events := s.Events[max(0, len(s.Events)-maxShownEvents):]

	available := height - 2 // The heading and the blank line below it.
	if len(events) > 0 {
		available -= len(events) + 1
	}
	if available = max(available, 2); len(table) > available {
		table = append(table[:available-1], line{
			text: fmt.Sprintf("… and %d more lines; rollcall watch SERVICE shows one service", len(table)-available+1),
		})
	}
	lines := append([]line{{text: s.heading(now)}, {}}, table...)
	if len(events) > 0 {
		lines = append(lines, line{})
	}
	for _, e := range events {
		lines = append(lines, line{text: e})
	}
	drawn := make([]string, min(len(lines), height))
	for i := range drawn {
		drawn[i] = line{truncate(lines[i].text, width), lines[i].colour}.render(s.Colours)
	}
	return drawn
}

func (s Screen) heading(now time.Time) string {
	served, total := 0, 0
	for _, svc := range s.Services {
		served, total = served+svc.Served, total+cmp.Or(svc.Total, svc.Of)
	}
	text := fmt.Sprintf("%s  %s  %d services, %d of %d endpoints served",
		now.Format(time.TimeOnly), s.Server, len(s.Services), served, total)
	if s.StaleReason != "" {
		text += "  OUT OF DATE: " + s.StaleReason
	}
	return client.Printable(text)
}

func truncate(line string, width int) string {
	if runes := []rune(line); len(runes) > width {
		return string(runes[:max(width-1, 0)]) + "…"
	}
	return line
}
