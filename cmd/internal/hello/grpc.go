package hello

import (
	"io"
	"net/http"
)

// answerGRPC answers grpc.health.v1's Check with SERVING, and every other method with
// UNIMPLEMENTED. A unary response is seven bytes and a trailer, for which the gRPC library would
// add 4 MB to rollcall.
func answerGRPC(w http.ResponseWriter, req *http.Request) {
	const (
		serving       = "\x00\x00\x00\x00\x02\x08\x01" // not compressed, 2 bytes long: field 1 is 1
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
	io.WriteString(w, serving) // an error means that the client has disconnected
	w.Header().Set("Grpc-Status", ok)
}
