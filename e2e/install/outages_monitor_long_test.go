package install

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
)

// fleetMonitor records what an operator sees: rollcall status on web-1, and the alerts of Prometheus.
type fleetMonitor struct {
	mu    sync.Mutex
	views []operatorView // Oldest first, and never empty.
}

// operatorView is what the status and Prometheus said at one time.
type operatorView struct {
	at       time.Time
	problems []client.Finding
	notes    []client.Finding
	alerts   []prometheusAlert // Pending or firing.
	err      error
}

type prometheusAlert struct {
	Labels map[string]string
	State  string
}

func startFleetMonitor(p *productionFleet) *fleetMonitor {
	p.startPrometheus()
	ctx := p.T.Context()
	m := &fleetMonitor{views: []operatorView{p.fetchView(ctx)}}
	var running sync.WaitGroup
	p.T.Cleanup(running.Wait)
	running.Go(func() {
		for ticks := time.Tick(2 * time.Second); awaitTick(ctx, ticks); {
			view := p.fetchView(ctx)
			if ctx.Err() == nil && !slices.Equal(view.subjects(), m.latest().subjects()) {
				p.logf("%s", view)
			}
			m.mu.Lock()
			m.views = append(m.views, view)
			m.mu.Unlock()
		}
	})
	return m
}

// startPrometheus follows the manual, and uses the packaged rules as they are.
func (p *productionFleet) startPrometheus() {
	p.web1.sh(docs.CodeBlockWith(p.T, docs.MonitoringPage, "sh", "keygen token"))
	p.onBothMachines(fmt.Sprintf(`echo '%s' | install -m 640 -g rollcall /dev/stdin /etc/rollcall/tokens
echo 'http-tokens: /etc/rollcall/tokens' >>/etc/rollcall/eds.yaml
systemctl restart rollcall-eds`, p.web1.sh("cat tokens")))
	p.WriteFile("prometheus.token", []byte(p.web1.sh("cat prometheus.token")))
	p.WriteFile("ca.pem", []byte(p.web1.sh("cat /etc/rollcall/machine/ca.pem")))
	p.WriteFile("rules.yaml", harness.ReadFile(p.T, "packaging/prometheus/rules.yaml"))
	job := p.Renames.Replace(docs.CodeBlockWith(p.T, docs.MonitoringPage, "yaml", "job_name: rollcall-eds"))
	config := p.WriteFile("prometheus.yaml", []byte("rule_files: [rules.yaml]\n"+job))
	prometheus := p.StartOn(pebble.CAHost,
		"prometheus --web.listen-address 127.0.0.1:9090 --config.file "+config+" --storage.tsdb.path "+p.Dir+"/tsdb")
	harness.AwaitLog(p.T, prometheus, "Server is ready")
}

func (p *productionFleet) fetchView(ctx context.Context) operatorView {
	status, statusErr := p.fetchStatus(ctx)
	alerts, alertsErr := p.fetchAlerts()
	return operatorView{time.Now(), status.Problems, status.Notes, alerts, errors.Join(statusErr, alertsErr)}
}

func (p *productionFleet) fetchStatus(ctx context.Context) (client.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, harness.Timeout)
	defer cancel()
	out, err := p.web1.try(ctx, "rollcall status -o json >status.json || test $? = 5\necho ---; cat status.json")
	if err != nil {
		return client.Status{}, err
	}
	_, stdout, _ := strings.Cut(out, "---\n")
	var status client.Status
	err = json.Unmarshal([]byte(stdout), &status)
	return status, err
}

func (p *productionFleet) fetchAlerts() ([]prometheusAlert, error) {
	code, body, err := p.Get(&http.Client{Timeout: harness.Timeout}, pebble.CAHost, "http://127.0.0.1:9090/api/v1/alerts", "")
	if err != nil {
		return nil, err
	}
	if code != http.StatusOK {
		return nil, fmt.Errorf("status %d from Prometheus: %s", code, body)
	}
	var answer struct {
		Data struct{ Alerts []prometheusAlert }
	}
	err = json.Unmarshal([]byte(body), &answer)
	return answer.Data.Alerts, err
}

func (m *fleetMonitor) latest() operatorView {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.views[len(m.views)-1]
}

func (m *fleetMonitor) viewsSince(start time.Time) []operatorView {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.views), func(v operatorView) bool { return !v.at.After(start) })
}

// firstSince returns the earliest view since start that matches.
func (m *fleetMonitor) firstSince(start time.Time, matches func(operatorView) bool) (operatorView, bool) {
	for _, view := range m.viewsSince(start) {
		if matches(view) {
			return view, true
		}
	}
	return operatorView{}, false
}

func (v operatorView) isWell() bool { return v.err == nil && len(v.problems)+len(v.alerts) == 0 }

func (v operatorView) hasFiringAlert() bool {
	return slices.ContainsFunc(v.alerts, func(a prometheusAlert) bool { return a.State == "firing" })
}

// hasProblemWith reports whether the text of a problem names the site or its service.
func (v operatorView) hasProblemWith(site string) bool {
	return slices.ContainsFunc(v.problems, func(f client.Finding) bool { return containsWord(f.Text, site) })
}

// hasAlertWith reports whether the labels of an alert name a site, a service or an address.
func (v operatorView) hasAlertWith(name string) bool {
	return slices.ContainsFunc(v.alerts, func(a prometheusAlert) bool { return containsWord(fmt.Sprint(a.Labels), name) })
}

func containsWord(text, word string) bool {
	return regexp.MustCompile(`\b` + regexp.QuoteMeta(word) + `\b`).MatchString(text)
}

// subjects identifies the problems and alerts, without the figures that change from one view to the next.
func (v operatorView) subjects() []string {
	subjects := []string{fmt.Sprint(v.err)}
	for _, f := range v.problems {
		subjects = append(subjects, f.Kind+" "+f.Service+" "+f.Name)
	}
	for _, a := range v.alerts {
		subjects = append(subjects, fmt.Sprint(a.Labels))
	}
	slices.Sort(subjects)
	return subjects
}

func (v operatorView) String() string {
	lines := []string{fmt.Sprintf("%d problems and %d alerts at %s", len(v.problems), len(v.alerts), v.at.Format(time.TimeOnly))}
	for _, f := range v.problems {
		lines = append(lines, fmt.Sprintf("problem %s: %s", f.Kind, f.Text))
	}
	for _, a := range v.alerts {
		lines = append(lines, fmt.Sprintf("alert %s: %v", a.State, a.Labels))
	}
	if v.err != nil {
		lines = append(lines, v.err.Error())
	}
	return strings.Join(lines, "\n")
}
