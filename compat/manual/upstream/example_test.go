package upstream_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os/signal"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/upstream"
)

// This complete application serves until it receives a signal, and then stops without losing a request. It
// registers with the fleet that this machine has joined, or else with the EDS server on 127.0.0.1.
func ExampleListenAndServe() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	srv := &http.Server{Addr: ":9001", Handler: http.FileServer(http.Dir("."))}
	err := upstream.ListenAndServe(ctx, srv, upstream.Service{Name: "files"}, upstream.WithMachine())
	if err != nil {
		log.Print(err)
	}
}

// Use Register if your application runs its server itself.
func ExampleRegister() {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Print(err)
		return
	}
	defer ln.Close()

	reg, err := upstream.Register(context.Background(), ln, upstream.Service{Name: "myservice", Weight: 50})
	if err != nil {
		log.Print(err)
		return
	}
	defer reg.Close()

	m := reg.Member()
	fmt.Println(m.Service, m.Endpoint.Weight, m.Endpoint.Health)
	// Output: myservice 50 healthy
}

// An application needs only the key file to join an encrypted pool.
func ExampleWithKeyFile() {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Print(err)
		return
	}
	defer ln.Close()

	reg, err := upstream.Register(context.Background(), ln, upstream.Service{Name: "myservice"},
		upstream.WithKeyFile("testdata/gossip-keys")) // Create this file with `rollcall keygen gossip`.
	if err != nil {
		log.Print(err)
		return
	}
	defer reg.Close()

	fmt.Println("encrypted:", reg.Status().Encrypted)
	// Output: encrypted: true
}

// Use WithAdvertise if clients cannot use the listener's address, for example because it listens on every interface.
func ExampleWithAdvertise() {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Print(err)
		return
	}
	defer ln.Close()

	reg, err := upstream.Register(context.Background(), ln, upstream.Service{Name: "myservice"},
		upstream.WithAdvertise(netip.MustParseAddrPort("192.0.2.7:80")))
	if err != nil {
		log.Print(err)
		return
	}
	defer reg.Close()

	fmt.Println(reg.Member().Endpoint.Addr)
	// Output: 192.0.2.7:80
}

// This server runs until its context is cancelled, and changes its weight while it runs.
func ExampleRegistration_Serve() {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Print(err)
		return
	}
	reg, err := upstream.Register(context.Background(), ln, upstream.Service{Name: "myservice"},
		upstream.WithDrainTimeout(100*time.Millisecond))
	if err != nil {
		log.Print(errors.Join(err, ln.Close()))
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	mux := http.NewServeMux()
	mux.HandleFunc("POST /promote", func(w http.ResponseWriter, req *http.Request) {
		if err := reg.SetWeight(100); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
		stop() // The request in flight still finishes.
	})
	go http.Post("http://"+ln.Addr().String()+"/promote", "", nil)

	fmt.Println(reg.Serve(ctx, &http.Server{Handler: mux}))
	fmt.Println(reg.Member().Endpoint.Weight, reg.Member().Endpoint.Health)
	// Output:
	// <nil>
	// 100 draining
}

// An application that reports itself unhealthy gets no requests until it reports itself healthy again.
func ExampleRegistration_SetHealthy() {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Print(err)
		return
	}
	defer ln.Close()
	reg, err := upstream.Register(context.Background(), ln, upstream.Service{Name: "myservice"})
	if err != nil {
		log.Print(err)
		return
	}
	defer reg.Close()

	fmt.Println(reg.SetHealthy(false), reg.Member().Endpoint.Health)
	fmt.Println(reg.SetHealthy(true), reg.Member().Endpoint.Health)
	// Output:
	// <nil> unhealthy
	// <nil> healthy
}
