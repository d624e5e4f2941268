// Command abrupt is an application that does not use rollcall and has no graceful shutdown. It responds on port 8080
// with its ID, after the delay given in the request's path, such as /2s.
package main

import (
	"io"
	"log"
	"net/http"
	"time"

	"github.com/google/uuid"
)

func main() {
	id := uuid.NewString()
	server := http.Server{Addr: ":8080", ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			takes, _ := time.ParseDuration(r.URL.Path[1:])
			time.Sleep(takes)
			_, _ = io.WriteString(w, id)
		})}
	log.Fatal(server.ListenAndServe())
}
