package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
)

// command is an instruction from the benchmark to a server process, sent as one line of JSON. Changes are identified by
// a mark, a number that is embedded in the changed resource.
type command struct {
	Do      string   // One of the do constants.
	Load    dataSize // For doLoad: what to serve.
	Service int      // For doChange: index of the service to change.
	Mark    int      // For doChange: the new mark, which clients look for in responses.
	Clients int      // For doAcked: the number of clients to wait for.
	// For doBurst: the number of changes, marked Mark, Mark+1 and so on. The reply's At is the time of the last.
	Times int
}

const (
	doLoad        = "load"   // Start serving the given services.
	doChange      = "change" // Change one endpoint.
	doBurst       = "burst"  // Change one endpoint many times.
	doAdd         = "add"    // Add a service that is named after the mark.
	doRemove      = "remove" // Remove that service.
	doStats       = "stats"
	doAddEndpoint = "join"  // Add an endpoint to the only service.
	doAcked       = "acked" // Wait until every client has acknowledged the latest change.
)

// dataSize is the size of the data to serve: the number of services, named s0, s1 and so on, and of endpoints per service.
type dataSize struct{ Services, Endpoints int }

// reply is a server process's response to a command, sent as one line of JSON. Times come from the wall clock, which
// both processes share.
type reply struct {
	Error     string
	GRPC      string        // Address of the gRPC listener. Set in the first reply.
	HTTP      string        // Address of the REST listener.
	At        time.Time     // When the change was made.
	Blocked   time.Duration // How long the call that made the change blocked.
	CPUBefore time.Duration // CPU time of the process before the garbage collection that measures Live.
	CPU       time.Duration // CPU time of the process after that collection.
	Peak      int           // Peak resident memory in bytes.
	Live      int           // Size of the Go heap after a garbage collection, in bytes.
	Acked     time.Time     // When the last client acknowledged.
}

// server is rollcall's xDS server, or the baseline that only writes bytes.
type server interface {
	// serve serves clients until ctx is done.
	serve(ctx context.Context, lis net.Listener) error
	// load sets the services to serve. The first endpoint of each has mark 0.
	load(dataSize) error
	// change sets the mark on a service's first endpoint. It returns the time at which it had prepared the change and
	// was about to publish it.
	change(service, mark int) (time.Time, error)
}

func newServer(kind string) (server, error) {
	switch kind {
	case "rollcall":
		return newRollcall(), nil
	case "tenth": // rollcall, sending each client 10% of the endpoints.
		r := newRollcall()
		r.useAperture = true
		return r, nil
	case "alike": // rollcall, with endpoints in several zones but without zone-aware routing.
		return newZoned(zoneaware.Off), nil
	case "near": // The same with zone-aware routing.
		return newZoned(zoneaware.Zone), nil
	case "writer": // A baseline that only writes bytes to TCP connections.
		return new(rawWriter), nil
	}
	return nil, fmt.Errorf("-serve is %q: want rollcall, tenth, alike, near or writer", kind)
}

// serveCommands is the main function of a server process. It reads commands and executes them until its input is
// closed.
func serveCommands(ctx context.Context, kind string, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := newServer(kind)
	if err != nil {
		return err
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	served := make(chan error, 1)
	go func() { served <- s.serve(ctx, lis) }()
	hello := reply{GRPC: lis.Addr().String()}
	if h, ok := s.(http.Handler); ok {
		rest, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		web := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
		go func() { _ = web.Serve(rest) }()
		defer web.Close()
		hello.HTTP = rest.Addr().String()
	}
	replies := json.NewEncoder(out)
	if err := replies.Encode(hello); err != nil {
		return err
	}
	commands := json.NewDecoder(bufio.NewReader(in))
	for {
		var cmd command
		if err := commands.Decode(&cmd); err != nil {
			break // The parent has closed stdin or exited.
		}
		if err := replies.Encode(execute(s, cmd)); err != nil {
			return err
		}
	}
	cancel()
	return <-served
}

func execute(s server, cmd command) (response reply) {
	var err error
	switch cmd.Do {
	case doLoad:
		err = s.load(cmd.Load)
	case doChange:
		response.At, err = s.change(cmd.Service, cmd.Mark)
		response.Blocked = time.Since(response.At)
	case doBurst:
		if r, ok := s.(*rollcallServer); ok {
			response.At = r.burst(cmd.Service, cmd.Mark, cmd.Times)
		}
	case doAdd:
		if r, ok := s.(*rollcallServer); ok {
			response.At, err = r.addService(cmd.Mark)
			response.Blocked = time.Since(response.At)
		}
	case doRemove:
		if r, ok := s.(*rollcallServer); ok {
			err = r.removeService(cmd.Mark)
		}
	case doStats:
		response, err = stats()
	case doAddEndpoint:
		if r, ok := s.(*rollcallServer); ok {
			response.At, err = r.addEndpoint()
		}
	case doAcked:
		if r, ok := s.(*rollcallServer); ok {
			response.Acked, err = r.waitForAcks(cmd.Clients)
		}
	}
	if err != nil {
		response.Error = err.Error()
	}
	return response
}

func stats() (reply, error) {
	response := reply{CPUBefore: ownCPUTime()}
	b, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return reply{}, err
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			kb, err := strconv.Atoi(strings.Fields(rest)[0])
			if err != nil {
				return reply{}, err
			}
			response.Peak = kb << 10
		}
	}
	runtime.GC()
	runtime.GC() // The second collection frees objects that had finalizers.
	var mem runtime.MemStats
	runtime.ReadMemStats(&mem)
	response.Live, response.CPU = int(mem.HeapAlloc), ownCPUTime()
	return response, nil
}

func ownCPUTime() time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		return 0 // According to getrusage(2), this cannot happen.
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
