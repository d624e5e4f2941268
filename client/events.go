package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"time"
)

// Event is a change that an EDS server reports.
type Event struct {
	ID   string // Used to resume after this event. Empty if the server sent none.
	Name string // One of member, endpoint, override, client, guard, progress or Reset.
	Data []byte // The JSON payload. See Event.Changed.
}

// Reset is the name of the event that tells the listener to read the whole state again. Every stream starts with it,
// unless it resumes where the previous one ended.
const Reset = "reset"

const (
	// serverKeepAliveInterval is how often the server sends a comment on an idle stream.
	serverKeepAliveInterval = 15 * time.Second

	// streamIdleTimeout is how long a stream may be idle before it is considered lost. It spans several keep-alives, so
	// that a late one does not close the stream.
	streamIdleTimeout = 3 * serverKeepAliveInterval

	minRetryDelay, maxRetryDelay = 200 * time.Millisecond, 5 * time.Second
)

// Listener holds the callbacks of Follow, which calls them from the goroutine that runs it.
type Listener struct {
	// Event is called for each event. If it returns an error, Follow returns that error, unless it shows that a server
	// is temporarily unavailable. In that case, Follow reconnects and starts with a Reset.
	Event  func(Event) error
	Opened func()      // Opened, if not nil, is called when a stream has been opened.
	Lost   func(error) // Lost, if not nil, is called when a stream fails, before the next attempt.
}

// Follow subscribes to events and passes them to l until ctx is done, the listener fails, or a server rejects the
// request permanently. It returns the reason. When a stream is lost, it tries the servers in turn, with exponential
// backoff.
func (c *Client) Follow(ctx context.Context, l Listener) error {
	var cursor streamCursor
	wait := minRetryDelay
	for serverIndex := 0; ; {
		servers := c.allServers()
		wasOpened, err := cursor.readStream(ctx, c, servers[serverIndex%len(servers)], l)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !isTemporary(err):
			return err
		}
		if l.Lost != nil {
			l.Lost(err)
		}
		if wasOpened {
			wait = minRetryDelay // The stream worked, so the same server may be back at once.
		} else {
			serverIndex++
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait):
		}
		wait = min(2*wait, maxRetryDelay)
	}
}

// isTemporary reports whether a retry might fix err.
func isTemporary(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Status/100 == 5 || p.Status == http.StatusTooManyRequests
	}
	return errors.Is(err, ErrUnreachable)
}

// streamCursor remembers where the last stream ended, so that the next one can resume there.
type streamCursor struct{ server, lastID string }

// readStream reads one stream until it ends, and reports whether it was opened successfully.
func (cursor *streamCursor) readStream(
	ctx context.Context,
	c *Client,
	server string,
	l Listener,
) (wasOpened bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(c.timeout, func() { cancel(errors.New("timed out waiting for data")) })
	defer watchdog.Stop()

	resp, err := cursor.open(ctx, c, server)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	watchdog.Reset(streamIdleTimeout)
	if l.Opened != nil {
		l.Opened()
	}
	// A stream can only resume on the server that issued the last event id. Otherwise the listener must start over.
	if cursor.server != server || cursor.lastID == "" {
		cursor.server, cursor.lastID = server, ""
		if err := l.Event(Event{Name: Reset}); err != nil {
			return true, err
		}
	}
	d := newDecoder(activityReader{resp.Body, func() { watchdog.Reset(streamIdleTimeout) }})
	for d.lastID = cursor.lastID; ; cursor.lastID = d.lastID {
		e, err := d.next()
		if err != nil {
			return true, streamEndedError(server, cmp.Or(context.Cause(ctx), err))
		}
		if err := l.Event(e); err != nil {
			cursor.lastID = "" // The listener has not handled this event, so the next stream must start with a Reset.
			return true, err
		}
	}
}

func (cursor *streamCursor) open(ctx context.Context, c *Client, server string) (*http.Response, error) {
	req, err := c.newRequest(ctx, server, request{method: http.MethodGet, path: "/events"})
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", mediaEvents)
	if cursor.server == server && cursor.lastID != "" {
		req.Header.Set("Last-Event-ID", cursor.lastID)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.withProxyHint(req, unreachableError(server, err))
	}
	if resp.StatusCode == http.StatusOK && mediaType(resp) == mediaEvents {
		return resp, nil
	}
	defer resp.Body.Close()
	// If the body cannot be read, the status explains the error.
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
	return nil, c.withProxyHint(req, responseError(server, resp, body))
}

// activityReader calls onRead after every Read.
type activityReader struct {
	io.Reader
	onRead func()
}

func (a activityReader) Read(p []byte) (int, error) {
	n, err := a.Reader.Read(p)
	a.onRead()
	return n, err
}
