package hello

import (
	"io"
	"net/http"
)

// serveGRPC answers grpc.health.v1's Check with SERVING, and every other method with UNIMPLEMENTED. The response is
// seven bytes and a trailer, written by hand because the gRPC library would add 4 MB to rollcall.
func serveGRPC(w http.ResponseWriter, req *http.Request) {
	const (
		serving       = "\x00\x00\x00\x00\x02\x08\x01" // Uncompressed, 2 bytes long, with field 1 set to 1.
		ok            = "0"
		unimplemented = "12"
	)
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Trailer", "Grpc-Status")
	if req.URL.Path != "/grpc.health.v1.Health/Check" {
		w.WriteHeader(http.StatusOK)
		w.Header().Set("Grpc-Status", unimplemented)
		return
	}
	io.WriteString(w, serving) // An error means that the client has disconnected.
	w.Header().Set("Grpc-Status", ok)
}
