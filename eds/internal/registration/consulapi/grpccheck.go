package consulapi

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// checkGRPC calls the standard gRPC health service over conn.
func checkGRPC(ctx context.Context, conn net.Conn, spec healthcheck.Spec) healthcheck.Result {
	security := insecure.NewCredentials()
	if spec.GRPCUseTLS {
		security = credentials.NewTLS(spec.TLSConfig())
	}
	var usedConn atomic.Bool
	// The target only supplies the authority, because the client never opens a connection of its own.
	target := "passthrough:///" + net.JoinHostPort(cmp.Or(spec.Host, "localhost"), strconv.Itoa(int(spec.Port)))
	client, err := grpc.NewClient(target,
		grpc.WithTransportCredentials(security),
		grpc.WithUserAgent("rollcall-probe"),
		grpc.WithMaxHeaderListSize(healthcheck.MaxResponseSize),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(healthcheck.MaxResponseSize)),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			if usedConn.Swap(true) {
				return nil, net.ErrClosed
			}
			return conn, nil
		}))
	if err != nil {
		return healthcheck.Result{Outcome: healthcheck.Failed, Output: "the address is not valid"}
	}
	defer client.Close()
	resp, err := grpc_health_v1.NewHealthClient(client).
		Check(ctx, &grpc_health_v1.HealthCheckRequest{Service: spec.GRPCService})
	switch code := status.Code(err); {
	case code == codes.DeadlineExceeded:
		return healthcheck.Result{Outcome: healthcheck.TimedOut, Output: "no response in time"}
	case code == codes.Unavailable:
		return healthcheck.Result{
			Outcome: healthcheck.Failed,
			Output:  "status Unavailable: if the application is running, check GRPCUseTLS and TLSSkipVerify",
		}
	case err != nil:
		return healthcheck.Result{Outcome: healthcheck.Failed, Output: "status " + code.String()}
	case resp.GetStatus() != grpc_health_v1.HealthCheckResponse_SERVING:
		return healthcheck.Result{Outcome: healthcheck.Failed, Output: resp.GetStatus().String()}
	default:
		return healthcheck.Result{Outcome: healthcheck.Passed, Output: "success"}
	}
}
