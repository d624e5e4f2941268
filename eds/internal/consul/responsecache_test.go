package consul

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
)

func TestReadersWithAndWithoutGzipReceiveTheSame(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(mixedServices()...)
		for _, path := range []string{"/v1/health/service/web", "/v1/health/service/web?passing", "/v1/catalog/service/web", "/v1/health/service/web?tag=version%3D2", "/v1/catalog/services"} {
			plain := r.get(t.Context(), someone, path).body
			req, w := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
			req.Header.Set("Accept-Encoding", "gzip")
			r.ServeHTTP(w, req)
			body := io.Reader(w.Body)
			if packed := w.Header().Get("Content-Encoding") == "gzip"; packed != (len(plain) >= 1024) {
				t.Errorf("%s: %d bytes, compressed: %t", path, len(plain), packed)
			} else if packed {
				unpacked, err := gzip.NewReader(w.Body)
				if err != nil {
					t.Fatal(err)
				}
				body = unpacked
			}
			if got, err := io.ReadAll(body); err != nil || string(got) != plain {
				t.Errorf("%s: another answer with gzip (%v): %s", path, err, got)
			}
		}
	})
}

func TestAnswerIsMadeOnceForAllWhoWait(t *testing.T) {
	s, made := newResponseCache(), 0
	ask := func(key string) *payload {
		return s.get(key, false, func() []byte { made++; return []byte{byte(made)} })
	}
	first, second, other := ask("a"), ask("a"), ask("b")
	if first != second || first == other || made != 2 {
		t.Errorf("%d answers were made for 2 questions: %q %q %q", made, first.body, second.body, other.body)
	}
}

// One that asks for tags all the time had all others wait for their answers.
func TestTagQueriesOfOneAddressDoNotDelayOtherAddresses(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		making, finish := make(chan string, 20), make(chan struct{})
		ask := func(from string, q query) {
			req := httptest.NewRequest("GET", web, nil)
			req.RemoteAddr = from
			go r.buildResponse(req, q, listVersion{responses: newResponseCache()}, func() []byte { making <- from; <-finish; return nil })
			synctest.Wait()
		}
		tags := query{tags: []string{"a=b"}}
		for range 10 {
			ask(someone, tags)
		}
		ask("10.0.0.2:1", tags)
		ask("10.0.0.3:1", query{})
		if got := []string{<-making, <-making, <-making}; len(making) > 0 || !slices.Equal(got, []string{someone, "10.0.0.2:1", "10.0.0.3:1"}) {
			t.Errorf("answers are made for %v and %d more", got, len(making))
		}
		close(finish)
	})
}

func TestSlowReaderKeepsOnlyWhatItIsSent(t *testing.T) {
	made := encode(bytes.Repeat([]byte("a"), 1<<20), true)
	if !made.gzipped || cap(made.body) > 1<<14 {
		t.Errorf("%d bytes are kept of an answer that is %d long", cap(made.body), len(made.body))
	}
}
