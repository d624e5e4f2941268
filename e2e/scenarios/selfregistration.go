package scenarios

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The ways in which an application can keep itself registered over HTTP.
const (
	Held    = "held"    // It keeps one request open.
	Renewed = "renewed" // It repeats the request periodically.
)

// registrationURLEnv is the environment variable that makes the plain application register itself. Its value is the
// registration URL, including the query.
const registrationURLEnv = "E2E_PLACE"

// startSelfRegistering starts an application that registers itself, and waits until it answers.
func (f *Fleet) startSelfRegistering(ctx context.Context, port int) (*localfleet.Upstream, error) {
	target := "http://" + f.Addresses.HTTP + RegistrationPath(f.Service, localfleet.LoopbackAddr(port))
	if f.SelfRegistration == Held {
		target += "?hold=true"
	}
	u, err := StartProgram(ctx, f.Fleet, port, registrationURLEnv+"="+target)
	if err != nil {
		return nil, err
	}
	return u, nil
}

// RegistrationPath returns the API path for registering an endpoint.
func RegistrationPath(service, addr string) string { return "/register/" + service + "/" + addr }

// StartProgram starts a plain application with the extra environment variables env, and waits until it answers.
func StartProgram(ctx context.Context, f *testfleet.Fleet, port int, env ...string) (*localfleet.Upstream, error) {
	line, err := appCommand(localfleet.LoopbackAddr(port))
	if err != nil {
		return nil, err
	}
	name := "program-" + strconv.Itoa(port)
	p, err := localfleet.Start(localfleet.Command{
		Name:    name,
		Path:    line[0],
		Args:    line[1:],
		Env:     env,
		LogFile: filepath.Join(f.Dir, name+".log"),
	})
	if err != nil {
		return nil, err
	}
	u, direct := &localfleet.Upstream{Process: p, Port: port}, testfleet.NewClient(localfleet.LoopbackAddr(port), false)
	return u, p.Await(ctx, func(ctx context.Context) error {
		a := direct.Get(ctx)
		u.ID = a.ID()
		return a.Failure()
	})
}

// register keeps this process registered until ctx is done. The returned function deregisters it and waits until all
// clients have acknowledged the removal.
func register(ctx context.Context, target, instance string) (deregister func(context.Context) error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			renewAfter := time.Second
			err := send(ctx, http.MethodPut, target, fmt.Sprintf(`{"instance":%q}`, instance), func(line []byte) error {
				var answer client.Registration
				err := json.Unmarshal(line, &answer)
				renewAfter = time.Duration(answer.Again) * time.Second
				return err
			})
			if err != nil && ctx.Err() == nil {
				fmt.Println("register:", err)
			}
			select {
			case <-time.After(renewAfter):
			case <-ctx.Done():
			}
		}
	}()
	return func(ctx context.Context) error {
		<-done
		path, _, _ := strings.Cut(target, "?")
		return send(ctx, http.MethodDelete, path+"?wait=acked", "", func(line []byte) error {
			var answer client.Deregistration
			err := json.Unmarshal(line, &answer)
			if err == nil && !answer.Acked {
				err = fmt.Errorf("clients have not acknowledged the removal: %s", line)
			}
			return err
		})
	}
}

// send sends a request and calls onLine for each non-empty line of the response.
func send(ctx context.Context, method, url, body string, onLine func(line []byte) error) error {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(resp.Body)
		return fmt.Errorf("%s %s: status %d: %s", method, url, resp.StatusCode, why)
	}
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if len(lines.Bytes()) == 0 {
			continue
		}
		if err := onLine(lines.Bytes()); err != nil {
			return err
		}
	}
	return lines.Err()
}

// MeasureRegistration registers a running application that rollcall does not know yet, and returns the time until its
// first response through Envoy. It then deregisters the application.
func MeasureRegistration(ctx context.Context, f *testfleet.Fleet, u *localfleet.Upstream) (time.Duration, error) {
	target := RegistrationPath(f.Service, localfleet.LoopbackAddr(u.Port))
	load := localfleet.StartLoad(ctx, testfleet.NewClient(f.Addresses.Listener, true), 1000)
	defer load.Stop()
	// Wait for the first successful response, which contains the ID of an upstream.
	if _, err := load.First(ctx, func(a localfleet.Answer) bool { return a.ID() != "" }); err != nil {
		return 0, err
	}
	time.Sleep(200 * time.Millisecond) // Pause, because the server debounces changes in quick succession.
	since := time.Now()
	if _, err := f.API.Expect(ctx, http.StatusOK, http.MethodPut, target, ""); err != nil {
		return 0, err
	}
	first, err := load.First(ctx, func(a localfleet.Answer) bool { return a.ID() == u.ID })
	if err != nil {
		return 0, err
	}
	_, err = f.API.Expect(ctx, http.StatusOK, http.MethodDelete, target+"?wait=acked", "")
	return first.Received.Sub(since), err
}
