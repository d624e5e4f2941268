package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newWatch() *cobra.Command {
	flags := remoteFlags{streaming: true}
	c := &cobra.Command{
		Use:   "watch [SERVICE]",
		Short: "Show changes live until you press Ctrl-C",
		Long: `On a terminal, shows a live view of the endpoints and the latest changes.

Otherwise, prints one line per change. With -o json, each line is an object with
the fields event, id and data, as in GET /events. A "reset" event has the
current services in the field "state".`,
		Example: `  rollcall watch
  rollcall watch myservice -o json | jq 'select(.event == "override")'`,
		Args:              cli.NArgs(0, 1),
		ValidArgsFunction: flags.completeService(),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			if flags.output == "yaml" {
				return cli.Usage(errors.New("--output is yaml: want table or json"))
			}
			w := watcher{client: c, server: strings.Join(flags.servers, ","), now: time.Now}
			if len(args) == 1 {
				w.service = args[0]
				// Other errors are left to the event stream, which reports them and retries.
				if err := requireService(ctx, c, w.service); errors.As(err, new(cli.NotFoundError)) {
					return err
				}
			}
			return w.run(ctx, out, flags.output)
		}),
	}
	flags.add(c)
	return c
}

// watcher implements `rollcall watch`. It subscribes to an EDS server's event stream, and prints the changes line by
// line or draws them on a full screen.
//
// A reset event means that earlier changes are unknown, so the watcher fetches the current state again. To show only
// one service, it filters the events itself, which requires remembering the clients and routes that belong to that
// service.
type watcher struct {
	client  *client.Client
	server  string
	service string // The service to watch, or "" for all services.
	now     func() time.Time

	// These are used only by the goroutine that reads the event stream.
	subscribers map[xdsClient]bool // Whether each client subscribes to the service.
	routes      map[string]bool    // Whether each operator's route led to the service, as of its last event.
}

// xdsClient identifies a client in events and in GET /clients.
type xdsClient struct{ node, transport, peer string }

// run shows changes until ctx is done, in which case it returns nil.
func (w *watcher) run(ctx context.Context, out io.Writer, output string) error {
	var err error
	tty, isTerminal := asTerminal(out)
	switch {
	case output == "json":
		err = w.printEvents(ctx, &jsonPrinter{out})
	case isTerminal:
		err = w.runScreen(ctx, tty)
	default:
		err = w.printEvents(ctx, &textPrinter{out, w.now})
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// asTerminal returns out as a file, and reports whether it is a terminal that supports control sequences.
func asTerminal(out io.Writer) (*os.File, bool) {
	f, ok := out.(*os.File)
	return f, ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb"
}

// terminalSize returns the number of columns and rows of tty, or 80 by 24 if they are unknown.
func terminalSize(tty *os.File) (width, height int) {
	width, height, err := term.GetSize(int(tty.Fd()))
	if err != nil || width < 1 || height < 1 {
		return 80, 24
	}
	return width, height
}

// coloursEnabled reports whether output may be coloured. See no-color.org.
func coloursEnabled() bool { return os.Getenv("NO_COLOR") == "" }

// fetchServices returns the current state of the watched services.
func (w *watcher) fetchServices(ctx context.Context) (map[string]client.Service, error) {
	if w.service == "" {
		resp, err := w.client.Services(ctx)
		return resp.Value, err
	}
	resp, err := w.client.Service(ctx, w.service)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == 404 {
		return map[string]client.Service{}, nil // The service may register later.
	}
	return map[string]client.Service{w.service: resp.Value}, err
}

// filterEvent reports whether e is about the watched service. It keeps the subscribers and routes fields up to date, so
// it must see every event once.
func (w *watcher) filterEvent(ctx context.Context, e client.Event) (bool, error) {
	c, err := e.Changed()
	switch {
	case w.service == "" || err != nil:
		return true, nil
	case e.Name == "client":
		return w.filterClientEvent(ctx, c)
	case c.Route != "":
		return w.filterRouteEvent(c), nil
	default:
		return c.Service == "" || c.Service == w.service, nil
	}
}

// filterClientEvent reports whether an xDS client subscribes to the watched service, or did until it disconnected.
// Client events do not list subscriptions, so it fetches and caches them.
func (w *watcher) filterClientEvent(ctx context.Context, c client.Changed) (bool, error) {
	key := xdsClient{c.Node, c.Transport, c.Peer}
	if c.Change == "removed" {
		defer delete(w.subscribers, key)
		return w.subscribers[key], nil
	}
	if _, known := w.subscribers[key]; !known { // One request loads all new clients.
		if err := w.loadSubscribers(ctx); err != nil {
			return false, err
		}
	}
	return w.subscribers[key], nil
}

// filterRouteEvent reports whether an operator's route leads to the watched service, or may have done so before this
// change. The event does not include the route's previous services, so it records the result for the next event.
func (w *watcher) filterRouteEvent(c client.Changed) bool {
	wasToService, known := w.routes[c.Route]
	_, isToService := c.Services[w.service]
	w.routes[c.Route] = isToService
	mayHaveBeenToService := !known && c.Change == "changed"
	return isToService || wasToService || mayHaveBeenToService
}

// loadSubscribers asks the server which clients subscribe to the watched service. A client that has disconnected stays
// in the cache until its removal event arrives.
func (w *watcher) loadSubscribers(ctx context.Context) error {
	if w.service == "" {
		return nil
	}
	resp, err := w.client.Clients(ctx, client.FollowerQuery{})
	if err != nil {
		return err
	}
	if w.subscribers == nil {
		w.subscribers = make(map[xdsClient]bool)
	}
	for _, f := range resp.Value {
		w.subscribers[xdsClient{f.Node, f.Transport, f.Peer}] = slices.ContainsFunc(f.Services,
			func(s client.Followed) bool { return s.Name == w.service })
	}
	return nil
}

// dispatch calls onReset for a reset event and onEvent for any other, dropping events about other services.
func (w *watcher) dispatch(
	ctx context.Context,
	e client.Event,
	onReset func() error,
	onEvent func(client.Event) error,
) error {
	if e.Name == client.Reset {
		w.subscribers, w.routes = nil, make(map[string]bool)
		if err := w.loadSubscribers(ctx); err != nil {
			return err
		}
		return onReset()
	}
	relevant, err := w.filterEvent(ctx, e)
	if err != nil || !relevant {
		return err
	}
	return onEvent(e)
}

// eventPrinter prints changes line by line, for output that is not a full-screen terminal.
type eventPrinter interface {
	reset(state map[string]client.Service) error
	event(e client.Event) error
}

func (w *watcher) printEvents(ctx context.Context, printer eventPrinter) error {
	reset := func() error {
		state, err := w.fetchServices(ctx)
		if err != nil {
			return err
		}
		return printer.reset(state)
	}
	return w.client.Follow(ctx, client.Listener{
		Event: func(e client.Event) error { return w.dispatch(ctx, e, reset, printer.event) },
		Lost:  func(err error) { fmt.Fprintln(os.Stderr, "rollcall:", err) },
	})
}

const (
	refreshDelay   = 100 * time.Millisecond // Changes within this time are coalesced into one refresh.
	redrawInterval = time.Second            // Redrawing keeps the displayed ages current.
	maxEventLines  = 100                    // The number of event lines to keep.
)

// runScreen shows a full-screen view on tty. It draws in the calling goroutine, while another goroutine reads the event
// stream.
func (w *watcher) runScreen(ctx context.Context, tty *os.File) error {
	ctx, cancel := context.WithCancel(ctx)
	// The channel is unbuffered, so a slow terminal delays reading and the server may disconnect.
	updates := make(chan screenUpdate)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	ended := make(chan error, 1)
	wg.Go(func() { ended <- w.streamUpdates(ctx, updates) })

	fmt.Fprint(tty, enterScreen)
	defer fmt.Fprint(tty, leaveScreen)
	s := show.Screen{Server: w.server, Colours: coloursEnabled(), StaleReason: "not connected yet"}
	tick := time.NewTicker(redrawInterval)
	defer tick.Stop()
	var refreshDue <-chan time.Time
	for {
		select {
		case err := <-ended:
			return err
		case update := <-updates:
			update.applyTo(&s)
			if update.streamErr == nil && refreshDue == nil {
				refreshDue = time.After(refreshDelay)
			}
		case <-refreshDue:
			refreshDue = nil
			w.refresh(ctx, &s)
		case <-tick.C:
		}
		paint(tty, s, w.now())
	}
}

// screenUpdate carries either an event line or the error that ended the stream. The zero value just triggers a refresh.
type screenUpdate struct {
	line      string
	streamErr error
}

func (u screenUpdate) applyTo(s *show.Screen) {
	if u.streamErr != nil {
		s.StaleReason = u.streamErr.Error()
	}
	if u.line != "" {
		s.Events = append(s.Events, u.line)
		s.Events = s.Events[max(0, len(s.Events)-maxEventLines):]
	}
}

// streamUpdates sends an update for each relevant event until ctx is done.
func (w *watcher) streamUpdates(ctx context.Context, updates chan<- screenUpdate) error {
	send := func(update screenUpdate) error {
		select {
		case updates <- update:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return w.client.Follow(ctx, client.Listener{
		Event: func(e client.Event) error {
			return w.dispatch(ctx, e, func() error { return send(screenUpdate{}) }, func(e client.Event) error {
				if e.Name == progressEvent {
					return send(screenUpdate{}) // Progress is shown in the table, not as an event line.
				}
				return send(screenUpdate{line: show.Event(w.now(), e)})
			})
		},
		Opened: func() { _ = send(screenUpdate{}) },
		Lost:   func(err error) { _ = send(screenUpdate{streamErr: err}) },
	})
}

func (w *watcher) refresh(ctx context.Context, s *show.Screen) {
	services, err := w.fetchServices(ctx)
	if err != nil {
		s.StaleReason = err.Error()
		return
	}
	s.Services, s.StaleReason = services, ""
}

// These ECMA-48 and xterm control sequences are supported by all terminals in common use.
const (
	enterScreen      = "\x1b[?1049h\x1b[?25l" // Switches to the alternate screen and hides the cursor.
	leaveScreen      = "\x1b[?25h\x1b[?1049l"
	cursorHome       = "\x1b[H"
	eraseToLineEnd   = "\x1b[K"
	eraseToScreenEnd = "\x1b[J"
)

// paint draws s over the previous screen without clearing it first, which avoids flicker.
func paint(tty *os.File, s show.Screen, now time.Time) {
	width, height := terminalSize(tty)
	drawn := strings.Join(s.Lines(now, width, height), eraseToLineEnd+"\r\n")
	fmt.Fprint(tty, cursorHome+drawn+eraseToLineEnd+eraseToScreenEnd)
}
