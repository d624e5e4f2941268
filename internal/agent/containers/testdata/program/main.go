// Program is what the containers of the test run: an HTTP server on port 8080.
package main

import (
	"log"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

func main() {
	signal.Ignore(syscall.SIGHUP)
	if slices.Contains(os.Args, "ignore-sigterm") {
		signal.Ignore(syscall.SIGTERM)
	}
	server := http.Server{Addr: ":8080", ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte("it answers\n"))
		})}
	log.Fatal(server.ListenAndServe())
}
