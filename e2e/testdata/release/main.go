// Command release stands for the good and bad releases of an application that has no graceful shutdown. Its argument
// selects the behaviour:
//
//	exit   prints an error and exits after half a second, without having listened
//	hang   prints a line and never listens
//	check  exits with 0, for use as a HEALTHCHECK
//	probe  exits with 0 if port 8080 accepts a connection, for use as a HEALTHCHECK
//	init   runs the release "1" as its child, and outlives it, as a supervisor does
//	write  creates the file in its second argument and exits, for use as a hook
//
// With any other argument, it responds on $PORT or else 8080, after the delay in the request's path, such as /2s. The body is
// the ID of the process, and the header X-Release has the argument. The status is 500 if the argument is "fail", or
// if the path is /broken. With "flaky", it is 500 for four of five requests other than /healthz, and with "warm"
// for all requests in the first 6 s. Otherwise it is 404 for /missing. For 15 s after the file /stall was written,
// requests for /healthz get no response, and with "stuck" no request does. $LISTEN_IP limits it to one address.
package main

import (
	"cmp"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
)

func main() {
	switch os.Args[1] {
	case "exit":
		time.Sleep(500 * time.Millisecond)
		log.Fatal("DATABASE_URL is not set")
	case "hang":
		log.Print("waiting for the database")
		time.Sleep(time.Hour)
	case "write":
		if err := os.WriteFile(os.Args[2], []byte("written"), 0o600); err != nil {
			log.Fatal(err)
		}
		return
	case "check":
		return
	case "probe":
		if _, err := net.Dial("tcp", "127.0.0.1:8080"); err != nil {
			log.Fatal(err)
		}
		return
	case "init":
		log.Print("the child has exited: ", exec.Command("/release", "1").Run())
		time.Sleep(time.Hour)
	}
	id, started := uuid.NewString(), time.Now()
	var requests atomic.Int64
	addr := net.JoinHostPort(os.Getenv("LISTEN_IP"), cmp.Or(os.Getenv("PORT"), "8080"))
	server := http.Server{Addr: addr, ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if os.Args[1] == "stuck" || (r.URL.Path == "/healthz" && isStalled()) {
				<-r.Context().Done()
				return
			}
			delay, _ := time.ParseDuration(r.URL.Path[1:])
			time.Sleep(delay)
			w.Header().Set("X-Release", os.Args[1])
			isUnlucky := os.Args[1] == "flaky" && r.URL.Path != "/healthz" && requests.Add(1)%5 != 0
			isWarmingUp := os.Args[1] == "warm" && time.Since(started) < 6*time.Second
			if os.Args[1] == "fail" || isUnlucky || isWarmingUp || r.URL.Path == "/broken" {
				w.WriteHeader(http.StatusInternalServerError)
			} else if r.URL.Path == "/missing" {
				w.WriteHeader(http.StatusNotFound)
			}
			_, _ = io.WriteString(w, id)
		})}
	log.Fatal(server.ListenAndServe())
}

func isStalled() bool {
	file, err := os.Stat("/stall")
	return err == nil && time.Since(file.ModTime()) < 15*time.Second
}
