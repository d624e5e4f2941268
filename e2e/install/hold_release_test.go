package install

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// closingMargin is how close to the closing of the application's port a failed request must have been sent. The
// application takes three times as long to start.
const closingMargin = time.Second

// These files run e2e/testdata/graceful, and let it write its events.
const (
	gracefulOverride = "services: {shop: {container_name: shop, volumes: ['/srv/events:/srv/events']}}\n"
	gracefulDropIn   = "[Service]\nEnvironment=PORT=9000\nReadWritePaths=/srv/events\n"
	gracefulConfig   = `service: shop
port: 9000
health: /healthz
route: shop.example.org
hold: 30s
program: [/usr/bin/graceful]
`
)

func TestReleaseOnlyCopySurvivesItsRestarts(t *testing.T) {
	harness.Parallel(t)
	compose := harness.FetchCondaBinary(t, "docker-compose")
	m := rentOneMachine(t, "e2e/testdata/graceful")
	m.sh(docs.Command(t, docs.Readme, "apt install"))
	m.sh("rollcall init --domain example.org")
	for path, content := range map[string]string{
		"/root/compose.yaml":                                     docs.CodeBlockWith(t, docs.ContainersPage, "yaml", "rollcall.hold"),
		"/root/compose.override.yaml":                            gracefulOverride,
		"/etc/rollcall/app.yaml":                                 gracefulConfig,
		"/etc/systemd/system/rollcall@app.service.d/events.conf": gracefulDropIn,
	} {
		must.NoError(t, m.Write(harness.Context(t), path, 0o644, []byte(content)))
	}
	must.NoError(t, m.Write(harness.Context(t), "/root/.docker/cli-plugins/docker-compose", 0o755, harness.ReadFile(t, compose)))
	m.sh("install -D -m 666 /dev/null /srv/events/log; cp release /usr/bin/graceful; docker compose up -d")

	m.restartUnderLoad("sed -i s/shop:1/shop:2/ compose.yaml; docker compose up -d")
	m.restartUnderLoad("docker restart shop")
	m.restartUnderLoad("rollcall stop shop; docker start shop")
	m.sh("docker compose down; systemctl daemon-reload; systemctl start rollcall@app")
	m.restartUnderLoad("systemctl restart rollcall@app")
	m.awaitSuccess("rollcall status")
}

// restartUnderLoad checks that a command replaces the site's only process, that no POST runs twice, and that requests
// fail only as that process closes its port.
func (m *rentedMachine) restartUnderLoad(command string) {
	t := m.fleet.T
	m.awaitSite(1, time.Now())
	m.sh(": >/srv/events/log")
	answers := m.callDuring(func() {
		m.awaitSuccess("[ $(wc -l </srv/events/log) -ge 10 ]")
		m.sh(command)
		m.awaitSite(1, time.Now())
	})

	var closed time.Time
	posts := make(map[string]bool)
	for line := range strings.SplitSeq(m.sh("cat /srv/events/log"), "\n") {
		if at, isClose := strings.CutPrefix(line, "close "); isClose {
			closed = must.Get(time.Parse(time.RFC3339Nano, at))(t)
		} else if posts[line] {
			t.Errorf("%s: %s ran twice", command, line)
		}
		posts[line] = true
	}
	var longest time.Duration
	processes := make(map[string]bool)
	for _, a := range answers {
		if a.Failure() == nil {
			processes[a.ID()] = true
			longest = max(longest, a.Received.Sub(a.Sent))
			continue
		}
		report := t.Logf
		if a.Sent.Sub(closed).Abs() > closingMargin {
			report = t.Errorf
		}
		report("%s: a request that was sent %v after the port closed failed: %v", command, a.Sent.Sub(closed), a.Failure())
	}
	if len(processes) != 2 {
		t.Errorf("%s: %d processes answered, want the old and the new one", command, len(processes))
	}
	t.Logf("%s: %d of %d requests failed, and the slowest took %v", command, len(answers.Failed()), len(answers), longest)
}

// callDuring sends GET and POST requests in turn while action runs, however many are unanswered. Each has its own path.
func (m *rentedMachine) callDuring(action func()) (answers localfleet.Answers) {
	t := m.fleet.T
	get := m.caller().WithTimeout(harness.Timeout)
	callers := []*testfleet.Client{get, get.WithPost()}
	var mu sync.Mutex
	var running sync.WaitGroup
	sending, stop := context.WithCancel(t.Context())
	defer stop()
	running.Go(func() {
		ticks := time.Tick(50 * time.Millisecond)
		for i := 0; awaitTick(sending, ticks); i++ {
			running.Go(func() {
				answer := callers[i%len(callers)].WithPath(fmt.Sprint("/", i)).Get(t.Context())
				mu.Lock()
				defer mu.Unlock()
				answers = append(answers, answer)
			})
		}
	})
	action()
	stop()
	running.Wait()
	return answers
}
