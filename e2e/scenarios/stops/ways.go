package stops

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Way is a way to register an application, together with its orderly stop.
type Way struct {
	Name    string
	prepare func(ctx context.Context, f *fleet) error // Runs once for each fleet. May be nil.
	start   func(ctx context.Context, f *fleet, port int) (application, error)
}

// Ways returns each Way that needs no container engine.
// Except for `rollcall upstream`, the application dies without finishing its requests, as soon as
// it gets its stop signal, its registrar has exited or its deregistration has been answered.
func Ways() []Way {
	return []Way{
		{Name: "upstream", start: startUpstream},
		{Name: "run", start: startUnderRun},
		{Name: "register", start: startWithRegister},
		{Name: "http", start: startRegisteredByHTTP},
	}
}

// application is a running application that has been registered.
type application struct {
	response string                        // The body of its responses.
	stop     func(context.Context) verdict // Drains it, and returns when it has exited.
}

// verdict is what rollcall said about a drain.
type verdict struct {
	unconfirmed error  // Why rollcall did not confirm the drain, such as a timeout. Nil if it did.
	warning     string // A warning that came with a confirmed drain.
}

// startUpstream covers the Go library, which `rollcall upstream` uses.
func startUpstream(ctx context.Context, f *fleet, port int) (application, error) {
	u, err := f.Upstream(ctx, port, "--join", f.seeds)
	if err != nil {
		return application{}, err
	}
	return application{u.ID + "\n", func(ctx context.Context) verdict { return stopMember(ctx, u.Process) }}, nil
}

func startUnderRun(ctx context.Context, f *fleet, port int) (application, error) {
	flags := []string{"run", "--service", f.Service, "--port", strconv.Itoa(port), "--join", f.seeds}
	program := []string{"--", f.appPath, "-listen", localfleet.LoopbackAddr(port)}
	p, err := f.StartMember("run-"+strconv.Itoa(port), flags, program)
	if err != nil {
		return application{}, err
	}
	response, err := awaitResponse(ctx, p, port)
	return application{response, func(ctx context.Context) verdict { return stopMember(ctx, p) }}, err
}

func startWithRegister(ctx context.Context, f *fleet, port int) (application, error) {
	app, response, err := f.startApp(ctx, port)
	if err != nil {
		return application{}, err
	}
	flags := []string{"register", "--service", f.Service, "--address", localfleet.LoopbackAddr(port), "--join", f.seeds}
	p, err := f.StartMember("register-"+strconv.Itoa(port), flags, nil)
	if err != nil {
		app.Kill()
		return application{}, err
	}
	return application{response, func(ctx context.Context) verdict {
		defer app.Kill()
		return stopMember(ctx, p)
	}}, nil
}

// startRegisteredByHTTP registers at a random server, which need not be the server of Envoy's subscription or reports.
func startRegisteredByHTTP(ctx context.Context, f *fleet, port int) (application, error) {
	app, response, err := f.startApp(ctx, port)
	if err != nil {
		return application{}, err
	}
	api, path := f.apis[rand.N(len(f.apis))], scenarios.RegistrationPath(f.Service, localfleet.LoopbackAddr(port))
	if _, err := api.Expect(ctx, http.StatusOK, http.MethodPut, path, ""); err != nil {
		app.Kill()
		return application{}, err
	}
	return application{response, func(ctx context.Context) verdict {
		defer app.Kill()
		return deregister(ctx, api, path)
	}}, nil
}

func deregister(ctx context.Context, api *localfleet.API, path string) verdict {
	body, err := api.Expect(ctx, http.StatusOK, http.MethodDelete, path+"?wait=acked", "")
	if err != nil {
		return verdict{unconfirmed: err}
	}
	var answer client.Deregistration
	if err := json.Unmarshal([]byte(body), &answer); err != nil || !answer.Acked {
		return verdict{unconfirmed: fmt.Errorf("the response is %s", strings.TrimSpace(body))}
	}
	return verdict{warning: answer.Warning}
}

// stopMember judges by the log, because a member that gives up on its drain has the same exit code as any other.
func stopMember(ctx context.Context, p *localfleet.Process) verdict {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return verdict{unconfirmed: err}
	}
	_ = p.Wait(ctx) // rollcall run passes on the exit code of its application, which the signal has killed.
	var warnings []string
	log := p.Log()
	for line := range strings.Lines(log) {
		_, warning, found := strings.Cut(line, "level=WARN ")
		if found && !strings.HasPrefix(warning, `msg="memberlist:`) { // memberlist knows nothing of drains.
			warnings = append(warnings, strings.TrimSpace(warning))
		}
	}
	if !strings.Contains(log, "msg=drained") {
		return verdict{unconfirmed: errors.New(p.Tail(4))}
	}
	return verdict{warning: strings.Join(warnings, "; ")}
}

// startApp starts an application that nothing has registered, and returns the body of its responses. The caller must
// kill it.
func (f *fleet) startApp(ctx context.Context, port int) (app *localfleet.Process, response string, err error) {
	app, err = localfleet.Start(localfleet.Command{
		Name:    "application",
		Path:    f.appPath,
		Args:    []string{"-listen", localfleet.LoopbackAddr(port)},
		LogFile: filepath.Join(f.Dir, "applications.log"),
	})
	if err != nil {
		return nil, "", err
	}
	if response, err = awaitResponse(ctx, app, port); err != nil {
		app.Kill()
		return nil, "", err
	}
	return app, response, nil
}

// awaitResponse leaves no connection open, because a drain could wait for it.
func awaitResponse(ctx context.Context, p *localfleet.Process, port int) (body string, err error) {
	direct := localfleet.NewClient(localfleet.LoopbackAddr(port), false)
	err = p.Await(ctx, func(ctx context.Context) error {
		a := direct.Get(ctx)
		body = a.Body
		return a.Err
	})
	return body, err
}
