// Command app is the application behind every proxy in the comparison with other stacks. It answers each request with
// its process ID, and takes a fixed time for requests to /work. It also has /upload and /download for large bodies.
// Like many applications, it exits at once on SIGTERM.
package main

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"
)

const maxDownload = 256 << 20

func main() {
	addr := flag.String("listen", "127.0.0.1:9000", "address to listen on")
	workTime := flag.Duration("work", 5*time.Millisecond, "how long a request to /work takes")
	fails := flag.Bool("fail", false, "answer every request to /work at once with status 500")
	flag.Parse()
	pid := strconv.Itoa(os.Getpid())
	server := http.Server{
		Addr:              *addr,
		ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			received, _ := io.Copy(io.Discard, r.Body) // The benchmark sees a broken request as a failure.
			switch r.URL.Path {
			case "/upload":
				_, _ = io.WriteString(w, strconv.FormatInt(received, 10))
				return
			case "/download":
				size, _ := strconv.Atoi(r.URL.Query().Get("size"))
				_, _ = w.Write(make([]byte, min(max(size, 0), maxDownload)))
				return
			case "/work":
				if *fails {
					http.Error(w, pid, http.StatusInternalServerError)
					return
				}
				time.Sleep(*workTime)
			}
			_, _ = io.WriteString(w, pid)
		}),
	}
	fmt.Fprintln(os.Stderr, "app:", server.ListenAndServe())
	os.Exit(1)
}
