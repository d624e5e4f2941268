package run_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// Many programs log an error where a connection is closed while they write.
func TestHealthPageIsReadToItsEnd(t *testing.T) {
	t.Parallel()
	for path, status := range map[string]int{"/well": 200, "/sick": 503} {
		failed := make(chan error, 1)
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			w.WriteHeader(status)
			var err error
			for i := range 20 {
				if i > 0 {
					time.Sleep(time.Millisecond) // A slow body gives the client time to close too early.
				}
				fmt.Fprintln(w, "line", i)
				http.NewResponseController(w).Flush()
				if err = req.Context().Err(); err != nil { // the connection was closed
					break
				}
			}
			failed <- err
		}))
		addr := srv.Listener.Addr().(*net.TCPAddr).AddrPort()
		wantCheck(t, path, addr, map[int]string{503: "answers 503"}[status])
		if err := receive(t, failed, "the end of the page"); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		srv.Close()
	}
}
