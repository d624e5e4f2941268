package healthcheck

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// fakeConn returns a connection that answers with response and records the request in sent.
func fakeConn(response string, sent io.Writer) io.ReadWriter {
	return struct {
		io.Reader
		io.Writer
	}{strings.NewReader(response), sent}
}

func TestGetSendsThePathAsGiven(t *testing.T) {
	for _, tt := range []struct{ path, want string }{
		{"/up?a=%2f", "GET /up?a=%2f HTTP/1.1\r\nHost: web\r\nUser-Agent: rollcall-probe\r\nConnection: close\r\n\r\n"},
		{"//up", "GET //up HTTP/1.1\r\nHost: web\r\nUser-Agent: rollcall-probe\r\nConnection: close\r\n\r\n"},
	} {
		var sent strings.Builder
		resp, err := Get(fakeConn("HTTP/1.1 204 No Content\r\n\r\n", &sent), "web", tt.path)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if sent.String() != tt.want || !Healthy(resp) {
			t.Errorf("sent %q and got %s, want %q and 204", sent.String(), resp.Status, tt.want)
		}
	}
}

func TestGetSkipsInformationalResponses(t *testing.T) {
	const response = "HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	resp, err := Get(fakeConn(response, io.Discard), "web", "/")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if !Healthy(resp) {
		t.Errorf("got %s, want 200", resp.Status)
	}
}

func TestGetDetectsAnHTTP2Server(t *testing.T) {
	const settingsFrame = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	if _, err := Get(fakeConn(settingsFrame, io.Discard), "web", "/"); !errors.Is(err, ErrHTTP2Only) {
		t.Errorf("Get returned %v, want %v", err, ErrHTTP2Only)
	}
}

func TestGetReportsARequestThatWasNotSent(t *testing.T) {
	_, closed := io.Pipe()
	_ = closed.Close()
	for path, sent := range map[string]io.Writer{"/": closed, "/two\r\nlines": io.Discard} {
		_, err := Get(fakeConn("HTTP/1.1 200 OK\r\n\r\n", sent), "web", path)
		if _, ok := errors.AsType[*SendError](err); !ok {
			t.Errorf("Get of %q returned %v, want a SendError", path, err)
		}
	}
}
