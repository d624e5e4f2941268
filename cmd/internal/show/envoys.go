package show

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// ReportedEnvoys prints what the Envoys did for their callers in the last minute, after a blank line and a title. It
// prints nothing if no Envoy reports.
func ReportedEnvoys(w io.Writer, now time.Time, envoys []client.ReportedEnvoy) error {
	if len(envoys) == 0 {
		return nil
	}
	t := newTable("NODE", "MACHINE", "LISTENER", "REQUESTS", "5XX", "NO ROUTE", "REFUSED CONNECTIONS", "OPEN FILES")
	for _, e := range envoys {
		machine := e.Machine
		if machine == "" {
			machine = e.Address.String()
		}
		t.addRow(slices.Concat([]string{e.Node, machine, e.Listener}, usageCells(e))...)
		t.setNote(strings.Join(envoyRemarks(now, e), "; "))
		if e.Problem != "" {
			t.setColour(red)
		}
	}
	if _, err := fmt.Fprint(w, "\nIn the last minute, as reported by rollcall envoy run:\n"); err != nil {
		return err
	}
	_, err := t.WriteTo(w)
	return err
}

// usageCells returns an Envoy's figures. They are empty unless it is running, because they would be out of date.
func usageCells(e client.ReportedEnvoy) []string {
	counts := e.Usage.LastMinute
	files := ""
	if e.Usage.FileLimit > 0 {
		files = fmt.Sprintf("%d of %d", e.Usage.OpenFiles, e.Usage.FileLimit)
	}
	var cells []string
	for _, n := range []uint64{counts.Requests, counts.ServerErrors, counts.NoRoute, counts.RefusedConnections} {
		cells = append(cells, strconv.FormatUint(n, 10))
	}
	cells = append(cells, files)
	if !e.Running {
		clear(cells)
	}
	return cells
}

// envoyRemarks returns what an operator should know about an Envoy besides its figures.
func envoyRemarks(now time.Time, e client.ReportedEnvoy) (remarks []string) {
	if !e.Running {
		remarks = append(remarks, "its last report was "+age(now, e.Reported)+" ago")
	}
	switch {
	case e.Problem != "":
		remarks = append(remarks, "it "+e.Problem)
	case e.Exits > 0:
		remarks = append(remarks, "it recently exited unexpectedly: "+e.LastExit)
	}
	counts := e.Usage.LastMinute
	mostHadNoRoute := counts.NoRoute > counts.Requests/2
	if e.Running && mostHadNoRoute {
		remarks = append(remarks, "most requests were for a host or path that it does not serve: unless they come from "+
			"scanners, compare the DNS names that point to it with its certificates and rollcall routes")
	}
	return remarks
}
