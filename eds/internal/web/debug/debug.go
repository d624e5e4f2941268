// Package debug serves an EDS server's debug port: Go's pprof profiles over HTTP and gRPC's channelz, both on one
// listener. Package eds binds it to loopback, so that only local users can reach it.
package debug

import (
	"net/http"
	"strings"
	"time"

	channelz "google.golang.org/grpc/channelz/service"

	"google.golang.org/grpc"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
)

// maxProfileDuration limits the length of a profile, including the time to send it.
const maxProfileDuration = 2 * time.Minute

// NewServer returns the HTTP server for the debug port.
func NewServer(opts middleware.Options) *http.Server {
	grpcServer := grpc.NewServer()
	channelz.RegisterChannelzServiceToServer(grpcServer)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			grpcServer.ServeHTTP(w, r)
			return
		}
		serveProfiles(w, r)
	})
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler:           middleware.New(handler, opts),
		Protocols:         protocols,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       15 * time.Second,
		WriteTimeout:      maxProfileDuration,
		MaxHeaderBytes:    64 << 10,
	}
}

// serveProfiles uses the handlers of net/http/pprof, if the program imports it. This package must not, because the import
// registers them on http.DefaultServeMux, which a program that embeds an EDS server may serve to its callers.
func serveProfiles(w http.ResponseWriter, r *http.Request) {
	handler, pattern := http.DefaultServeMux.Handler(r)
	if !strings.Contains(pattern, "/debug/pprof/") {
		handler = http.NotFoundHandler()
	}
	handler.ServeHTTP(w, r)
}
