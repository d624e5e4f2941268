package containers

import (
	"context"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// strandedScript plays what an agent sees of an engine into a containerTable.
type strandedScript struct {
	table containerTable
	now   time.Time
	all   map[string]*container // By ID.
}

// play runs steps that are separated by spaces:
//
//	15s       time passes
//	start=a   the container a starts; a2 is another container with the name a, and only x is of another service
//	exit=a    it exits, and the engine confirms that
//	stop=a    the engine reports a completed request to stop it
//	remove=a  it is removed
//	vanish=a  it is removed without an event
//	crash     the engine's event stream ends, and the containers run on
//	shutdown  the engine stops all containers without confirming that, and its event stream ends
//	list      the agent reads all containers
func (s *strandedScript) play(steps string) {
	for step := range strings.FieldsSeq(steps) {
		if period, err := time.ParseDuration(step); err == nil {
			s.now = s.now.Add(period)
			continue
		}
		action, id, _ := strings.Cut(step, "=")
		switch action {
		case "start":
			c := &container{ID: id, Name: "/" + id[:1]}
			c.State.Pid, c.State.Status = 1, "running"
			c.Config.Labels = map[string]string{"rollcall.service": "shop"}
			if id == "x" {
				c.Config.Labels["rollcall.service"] = "mail"
			}
			s.all[id] = c
			s.table.put(c, home)
		case "exit":
			s.end(id)
			s.table.put(s.all[id], home)
		case "stop":
			s.send("stop", id)
		case "remove":
			delete(s.all, id)
			s.send("destroy", id)
		case "vanish":
			delete(s.all, id)
		case "shutdown":
			for id := range s.table.rows {
				s.end(id)
				s.send("stop", id)
			}
			s.table.stranded.recordEngineLoss(s.table.rows, s.now)
		case "crash":
			s.table.stranded.recordEngineLoss(s.table.rows, s.now)
		case "list":
			var list []containerSummary
			for id, c := range s.all {
				list = append(list, containerSummary{ID: id, State: c.State.Status})
			}
			s.table.replace(s.all, home)
			s.table.stranded.recordListing(list, s.now)
		}
	}
}

func (s *strandedScript) end(id string) {
	s.all[id].State.Pid, s.all[id].State.Status = 0, "exited"
	s.send("die", id)
}

func (s *strandedScript) send(action, id string) {
	e := event{Type: "container", Action: action, TimeNano: s.now.UnixNano()}
	e.Actor.ID = id
	s.table.stranded.recordEvent(e)
}

func TestContainersThatStopWithTheirEngineAreStranded(t *testing.T) {
	for name, tt := range map[string]struct{ steps, want string }{
		"nothing has happened":           {"1h list", ""},
		"the engine has returned":        {"shutdown 1h list 30s", "a b"},
		"it has only just returned":      {"shutdown 1h list 29s", ""},
		"it has not returned":            {"shutdown 1h", ""},
		"it has gone again":              {"shutdown list 20s shutdown 1h list 29s", ""},
		"it has returned again":          {"shutdown list 20s shutdown 1h list 30s", "a b"},
		"a later restart":                {"shutdown list 1h shutdown list", "a b"},
		"regular listings":               {"shutdown list 20s list 10s", "a b"},
		"live-restore":                   {"crash list 1h", ""},
		"a stop after live-restore":      {"crash list exit=a stop=a 1h list 1h", ""},
		"a stop just before":             {"exit=a stop=a shutdown list 1h", "b"},
		"a stop whose event comes first": {"stop=a exit=a shutdown list 1h", "b"},
		"an exit just before":            {"exit=a 1s crash list 1h", "a"},
		"an exit long before":            {"exit=a 5s crash list 1h", ""},
		"started by its policy":          {"shutdown start=a list 1h", "b"},
		"started by hand":                {"shutdown list 1h start=a", "b"},
		"started and stopped":            {"shutdown list 1h start=a exit=a stop=a list 1h", "b"},
		"removed":                        {"shutdown list 1h remove=a", "b"},
		"removed by the engine":          {"shutdown vanish=a list 1h", "b"},
		"replaced under its name":        {"shutdown list 1h start=b2", "a"},
		"replaced under another name":    {"shutdown list 1h start=c", "b"},
		"both replaced":                  {"shutdown list 1h start=c start=d", ""},
		"the replacement restarts":       {"shutdown list 1h start=c exit=c stop=c list start=c", "b"},
		"another service starts":         {"shutdown list 1h start=x", "a b"},
	} {
		s := strandedScript{now: time.Now(), all: make(map[string]*container)}
		s.play("start=a start=b list 1h " + tt.steps)
		var names []string
		for _, c := range s.table.stranded.list(s.now) {
			names = append(names, c.Container)
		}
		if got := strings.Join(names, " "); got != tt.want {
			t.Errorf("%s: the stranded containers are %q, want %q", name, got, tt.want)
		}
	}
}

func TestTableIsReadAgainWhenAContainerBecomesStranded(t *testing.T) {
	s := strandedScript{now: time.Now(), all: make(map[string]*container)}
	s.play("start=a shutdown list")
	if got := s.table.nextExpiry(s.now).Sub(s.now); got != strandedAfter {
		t.Errorf("the next expiry is in %v", got)
	}
}

// With socket activation, an inspection during the engine's shutdown waits for the next engine.
func TestEngineLossIsNoticedWhileAnInspectionWaits(t *testing.T) {
	const kill = `{"Type":"container","Action":"kill","Actor":{"ID":"web","Attributes":{"signal":"15"}}}` + "\n"
	const die = `{"Type":"container","Action":"die","Actor":{"ID":"web"}}` + "\n"
	const stop = `{"Type":"container","Action":"stop","Actor":{"ID":"web"}}` + "\n"
	shutDown, nextEngine := make(chan struct{}), make(chan struct{})
	path := filepath.Join(t.TempDir(), "engine.sock")
	serveEngine(t, path, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/events" {
			<-shutDown
			_, _ = w.Write([]byte(kill + die + stop))
			return
		}
		select {
		case <-shutDown:
			<-nextEngine
		default:
		}
		if r.URL.Path == "/containers/json" {
			_, _ = w.Write([]byte(`[{"Id":"web","State":"running","Labels":{"rollcall.service":"shop"}}]`))
			return
		}
		_, _ = w.Write([]byte(`{"Id":"web","State":{"Pid":1},"Config":{"Labels":{"rollcall.service":"shop"}}}`))
	})
	defer close(nextEngine)

	w := newWatcher(Options{Socket: path, Address: home.addr, Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	defer w.group.Wait()
	defer cancel()
	w.group.Go(func() { w.run(ctx) })
	var table containerTable
	(<-w.changes)(&table)
	time.Sleep(stableAfter) // Only a stream that has lasted this long counts.
	close(shutDown)
	inspectionFails := time.After(requestTimeout)
	for !table.stranded.byID["web"].isSuspect() {
		select {
		case change := <-w.changes:
			change(&table)
		case <-inspectionFails:
			t.Fatal("the end of the event stream was not noticed during the inspection")
		}
	}
}
