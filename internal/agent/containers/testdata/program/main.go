// Program is what the containers of the test run: an HTTP server on port 8080.
package main

import (
	"log"
	"net/http"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	signal.Ignore(syscall.SIGHUP)
	server := http.Server{Addr: ":8080", ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte("it answers\n"))
		})}
	log.Fatal(server.ListenAndServe())
}
