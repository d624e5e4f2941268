package containers

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// The bounds of an answer.
const (
	patience   = 5 * time.Second // for one that ends
	maxList    = 64 << 20        // bytes, of all containers
	maxInspect = 4 << 20         // of one container: the output of its health checks is in it
	maxEvent   = 1 << 20         // of one event, which has the container's labels
)

const dockerSocket = "/var/run/docker.sock"

// FindSocket returns the socket of the engine of this machine: what DOCKER_HOST says, or the first of the usual ones that
// exists; "" if there is none.
func FindSocket() string {
	return findSocket(os.Getenv, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}

func findSocket(env func(string) string, exists func(string) bool) string {
	if path, ok := strings.CutPrefix(env("DOCKER_HOST"), "unix://"); ok {
		return path
	}
	usual := []string{dockerSocket, "/run/podman/podman.sock"}
	if dir := env("XDG_RUNTIME_DIR"); dir != "" {
		usual = append(usual, filepath.Join(dir, "podman", "podman.sock"))
	}
	for _, path := range usual {
		if exists(path) {
			return path
		}
	}
	return ""
}

// AnySocket stands for the one that FindSocket returns by the time that the engine is asked: it may start after whoever follows it.
const AnySocket = "any"

// SocketOf returns the one that a socket of Options stands for at this time, by the path that it has without links: /var/run is one.
func SocketOf(socket string) string {
	if socket == AnySocket {
		socket = cmp.Or(FindSocket(), dockerSocket)
	}
	if path, err := filepath.EvalSymlinks(socket); err == nil && socket != "" { // of which it makes a dot
		return path
	}
	return socket
}

// engine sends the three requests. Their paths have no version, for which an engine answers as its newest one: no version
// is known to all of Docker's releases, since 29 refuses those below 1.44, which 24 and earlier do not have. What is read of
// the answers is the same since 1.22, and in Podman.
type engine struct {
	socket string
	client *http.Client
}

func newEngine(socket string) engine {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", SocketOf(socket))
	}
	return engine{socket, &http.Client{
		// On a connection that was used before, Go sends a request again by itself when an engine restarts: a stream of events
		// would go on without those in between.
		Transport:     &http.Transport{DialContext: dial, DisableCompression: true, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // to a fourth request
	}}
}

// goneError is returned for a container that does not exist.
type goneError struct{ error }

func gone(err error) bool {
	_, ok := errors.AsType[goneError](err)
	return ok
}

func (e engine) get(ctx context.Context, path string, query url.Values) (*http.Response, error) {
	u := url.URL{Scheme: "http", Host: "engine", Path: path, RawQuery: query.Encode()}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := e.client.Do(r)
	if err != nil {
		return nil, e.explain(err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer resp.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(resp.Body, 300)) // what arrived says enough
	err = fmt.Errorf("the container engine at %s answers GET %s with %s: %q", e.socket, path, resp.Status, said)
	if resp.StatusCode == http.StatusNotFound {
		err = goneError{err}
	}
	return nil, err
}

// explain says what a person can do about an engine that does not answer.
func (e engine) explain(err error) error {
	remedy := "see whether it is well"
	switch {
	case away(err):
		remedy = "start it, or name its socket"
	case errors.Is(err, fs.ErrPermission):
		remedy = "run as root, or as a member of the socket's group"
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err // without the URL, whose host is none
	}
	return fmt.Errorf("no container engine answers at %q (%s): %w", e.socket, remedy, err)
}

// away reports whether an error means that no engine runs.
func away(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// read decodes an answer that ends.
func (e engine) read(ctx context.Context, path string, query url.Values, most int64, into any) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	resp, err := e.get(ctx, path, query)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body := &io.LimitedReader{R: resp.Body, N: most}
	if err := json.NewDecoder(body).Decode(into); err != nil {
		if body.N == 0 {
			err = fmt.Errorf("it is longer than %d bytes", most)
		}
		return fmt.Errorf("read what the container engine answers to GET %s: %w", path, err)
	}
	return nil
}

// listed is a container in the answer to GET /containers/json.
type listed struct {
	ID     string            `json:"ID"`
	State  string            `json:"State"`
	Labels map[string]string `json:"Labels"`
}

// list returns all containers: Podman leaves out those that are paused unless asked for all.
func (e engine) list(ctx context.Context) (all []listed, err error) {
	err = e.read(ctx, "/containers/json", url.Values{"all": {"true"}}, maxList, &all)
	return all, err
}

// inspect returns a container, and a goneError if it does not exist.
func (e engine) inspect(ctx context.Context, id string) (*container, error) {
	c := new(container)
	if err := e.read(ctx, "/containers/"+id+"/json", nil, maxInspect, c); err != nil {
		return nil, err
	}
	// Docker says nothing of the network of one that is in another one's; Podman does.
	other, shares := strings.CutPrefix(c.HostConfig.NetworkMode, "container:")
	if !shares || len(c.NetworkSettings.Networks) > 0 {
		return c, nil
	}
	var owner container
	if err := e.read(ctx, "/containers/"+other+"/json", nil, maxInspect, &owner); err != nil && !gone(err) {
		return nil, err
	}
	c.NetworkSettings, c.HostConfig = owner.NetworkSettings, owner.HostConfig
	return c, nil
}

// event says that a container has changed. Docker 29 has no other fields for this; those before it, and Podman, repeat some
// at the top.
type event struct {
	Type   string `json:"Type"`
	Action string `json:"Action"`
	Actor  struct {
		ID         string `json:"ID"`
		Attributes struct {
			Signal    string `json:"Signal"`    // of Docker's kill
			Container string `json:"Container"` // of Docker's events of networks
		} `json:"Attributes"`
	} `json:"Actor"`
	TimeNano int64 `json:"TimeNano"`
}

// container returns the id of the container that e is about.
func (e event) container() string {
	if e.Type == "network" && e.Actor.Attributes.Container != "" {
		return e.Actor.Attributes.Container
	}
	return e.Actor.ID
}

// told are the events after which a container is another one than before. For its end Docker has "die", and Podman, whose
// filter wants its own word, "died". What health checks and docker exec do is not among them.
const told = `{"type":["container","network"],"event":["start","die","died","kill","pause","unpause","rename","health_status","connect","disconnect"]}`

// events sends to what happens from since on, until the engine ends the stream.
func (e engine) events(ctx context.Context, since time.Time, to chan<- event) error {
	resp, err := e.get(ctx, "/events", url.Values{"filters": {told}, "since": {strconv.FormatInt(since.Unix(), 10)}})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxEvent)
	for lines.Scan() {
		var happened event
		if err := json.Unmarshal(lines.Bytes(), &happened); err != nil {
			return fmt.Errorf("read an event of the container engine: %w", err)
		}
		select {
		case to <- happened:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read the events of the container engine: %w", err)
	}
	return errors.New("the container engine has ended the stream of events")
}
