// Command shop is an application that does not use rollcall and has no graceful shutdown. It responds on port 8080 with
// its ID, and reports in a header when it started listening, in Unix nanoseconds. The optional argument is a startup
// delay, such as 1s.
package main

import (
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/google/uuid"
)

func main() {
	if len(os.Args) > 1 {
		takes, err := time.ParseDuration(os.Args[1])
		if err != nil {
			log.Fatal(err)
		}
		time.Sleep(takes)
	}
	id := uuid.NewString()
	listener, err := net.Listen("tcp", ":8080")
	if err != nil {
		log.Fatal(err)
	}
	since := strconv.FormatInt(time.Now().UnixNano(), 10)
	server := http.Server{ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Listens-Since", since)
			_, _ = io.WriteString(w, id)
		})}
	log.Fatal(server.Serve(listener))
}
