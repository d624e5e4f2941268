package main

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// gRPC clients read the bootstrap file.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		grpcBootstrap{}, grpcServer{}, grpcCredentials{}, grpcTLS{}, grpcNode{}, grpcLocality{},
	)
}
