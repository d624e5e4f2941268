package middleware

import (
	"compress/gzip"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// behind returns h behind the checks.
func behind(h http.HandlerFunc) http.Handler {
	return New(h, Options{Logger: slog.New(slog.DiscardHandler)})
}

func request(path string, header ...string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	return r
}

func TestLongJSONIsCompressedWhereTheClientAcceptsThat(t *testing.T) {
	long, short := strings.Repeat("[1,2,3]", 1000), "[1]"
	for _, tt := range []struct {
		accepts, kind, content string
		want                   bool
	}{
		{"gzip, deflate, br", "application/json", long, true},
		{"br;q=1.0, GZIP;q=0.5", "application/json", long, true},
		{"gzip", "application/problem+json", long, true},
		{"gzip", "application/json", short, false},
		{"", "application/json", long, false},
		{"br", "application/json", long, false},
		{"gzip;q=0", "application/json", long, false},
		{"gzip", "text/event-stream", long, false},
	} {
		d := behind(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", tt.kind)
			w.WriteHeader(http.StatusCreated)
			half := len(tt.content) / 2
			_, _ = io.WriteString(w, tt.content[:half])
			_, _ = io.WriteString(w, tt.content[half:])
		})
		w := httptest.NewRecorder()
		d.ServeHTTP(w, request("/edsservice", "Accept-Encoding", tt.accepts))
		var body io.Reader = w.Body
		packed := w.Header().Get("Content-Encoding") == "gzip"
		if packed {
			if w.Body.Len() > len(tt.content)/10 || w.Header().Get("Content-Length") != fmt.Sprint(w.Body.Len()) || w.Header().Get("Vary") == "" {
				t.Errorf("%+.60v: %d bytes, %v", tt, w.Body.Len(), w.Header())
			}
			var err error
			if body, err = gzip.NewReader(w.Body); err != nil {
				t.Fatal(err)
			}
		}
		got, err := io.ReadAll(body)
		if err != nil || string(got) != tt.content || packed != tt.want || w.Code != http.StatusCreated {
			t.Errorf("%.60v: compressed: %v, status %d, %d bytes, %v", tt, packed, w.Code, len(got), err)
		}
	}
}

func TestLongLineOfAJSONStreamArrivesWhenItIsFlushed(t *testing.T) {
	line := strings.Repeat("[1,2,3]", 1000) + "\n"
	client := httptest.NewRecorder()
	behind(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, line)
		_ = http.NewResponseController(w).Flush()

		body, err := gzip.NewReader(strings.NewReader(client.Body.String()))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(body) // The stream has not ended.
		if encoding := client.Result().Header.Get("Content-Encoding"); string(got) != line || encoding != "gzip" {
			t.Errorf("the client has %d of %d bytes, with the encoding %q", len(got), len(line), encoding)
		}
	}).ServeHTTP(client, request("/register", "Accept-Encoding", "gzip"))
}

func TestAnswerWithoutABodyKeepsItsStatus(t *testing.T) {
	w := httptest.NewRecorder()
	behind(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }).ServeHTTP(w, request("/keys", "Accept-Encoding", "gzip"))
	if w.Code != http.StatusNoContent || w.Body.Len() > 0 {
		t.Errorf("%d %q", w.Code, w.Body)
	}
}

// One address asks for more than it may have at a time, while its clients read slowly.
func TestAnswersOfOneAddressKeepNoOtherWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 100 * time.Millisecond
		var mu sync.Mutex
		now, most := 0, 0
		d := behind(func(w http.ResponseWriter, _ *http.Request) {
			mu.Lock()
			now++
			most = max(most, now)
			mu.Unlock()
			time.Sleep(each)
			mu.Lock()
			now--
			mu.Unlock()
			_, _ = io.WriteString(w, "done")
		})
		ask := func(from string) (status int, took time.Duration) {
			r := request("/edsservice")
			r.RemoteAddr = from + ":1234"
			w := slow{httptest.NewRecorder()}
			start := time.Now()
			d.ServeHTTP(w, r)
			return w.Code, time.Since(start) - reads
		}
		var asking sync.WaitGroup
		refused := 0
		for range maxQueuedReads {
			asking.Go(func() {
				if status, _ := ask("10.0.0.1"); status == http.StatusTooManyRequests {
					mu.Lock()
					refused++
					mu.Unlock()
				}
			})
		}
		synctest.Wait()
		if status, took := ask("10.0.0.2"); status != http.StatusOK || took > each {
			t.Errorf("another address has %d after %v", status, took)
		}
		asking.Wait()
		if most > maxConcurrentReads/4+1 || refused < maxQueuedReads/2 {
			t.Errorf("%d answers were made at a time, %d were refused", most, refused)
		}
	})
}

func TestLongAnswersThatAreReadSlowlyAreBounded(t *testing.T) {
	long, noise := make([]byte, largeResponseBudget/16), make([]byte, 2*largeResponseSize)
	_, _ = rand.Read(noise) // gzip does not make it shorter
	synctest.Test(t, func(t *testing.T) {
		d := behind(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"1"`)
			if r.Header.Get("Accept-Encoding") == "" {
				_, _ = w.Write(long)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(noise)
		})
		ask := func(from, coding string) *httptest.ResponseRecorder {
			r := request("/edsservice", "Accept-Encoding", coding)
			r.RemoteAddr = from + ":1234"
			w := slow{httptest.NewRecorder()}
			d.ServeHTTP(w, r)
			return w.ResponseRecorder
		}
		var asking sync.WaitGroup
		for range 4 {
			asking.Go(func() {
				if w := ask("10.0.0.1", ""); w.Code != http.StatusOK || w.Body.Len() != len(long) {
					t.Errorf("%d with %d bytes", w.Code, w.Body.Len())
				}
			})
		}
		synctest.Wait()
		for _, coding := range []string{"", "gzip"} {
			asking.Go(func() {
				if w := ask("10.0.0.2", coding); w.Code != http.StatusOK {
					t.Errorf("another address: %d", w.Code)
				}
			})
			asking.Go(func() {
				w := ask("10.0.0.1", coding)
				if h := w.Header(); w.Code != http.StatusTooManyRequests || h.Get("ETag")+h.Get("Content-Encoding") != "" || h.Get("Content-Security-Policy") == "" {
					t.Errorf("one more: %d, %v", w.Code, h)
				}
			})
		}
		asking.Wait()
	})
}

// slow is a client that takes its time to read.
type slow struct{ *httptest.ResponseRecorder }

const reads = time.Minute

func (s slow) Write(b []byte) (int, error) {
	time.Sleep(reads)
	return s.ResponseRecorder.Write(b)
}
