package hello_test

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/cmd/internal/hello"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func TestGRPCProgramsCanCallIt(t *testing.T) {
	t.Parallel()
	r := start(t, hello.Options{Service: upstream.Service{Name: "payments"}, Listen: loopback})
	defer r.finish(t)
	conn, err := grpc.NewClient(r.addr.String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	health := healthv1.NewHealthClient(conn)
	answer, err := health.Check(t.Context(), &healthv1.HealthCheckRequest{})
	if err != nil || answer.GetStatus() != healthv1.HealthCheckResponse_SERVING {
		t.Errorf("Check = %v, %v, want SERVING", answer, err)
	}
	if _, err := health.List(t.Context(), &healthv1.HealthListRequest{}); status.Code(err) != codes.Unimplemented {
		t.Errorf("List = %v, want UNIMPLEMENTED", err)
	}
}
