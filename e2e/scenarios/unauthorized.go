package scenarios

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// SendUnauthorized sends numRequests registration requests from each of numAddresses loopback addresses. Every request
// has an invalid token, and no two requests share a token, service, endpoint or instance. It returns an error if any
// request succeeds.
func SendUnauthorized(ctx context.Context, server string, numAddresses, numRequests int) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(16)
	var n atomic.Int64
	for i := range numAddresses {
		group.Go(func() error {
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 9, byte(1+i))}}
			conn, err := dialer.DialContext(ctx, "tcp", server)
			if err != nil {
				return err
			}
			defer conn.Close()
			responses := bufio.NewReader(conn)
			for left := numRequests; left > 0; left -= pipelineDepth {
				if err := sendUnauthorizedBatch(conn, responses, server, &n, min(left, pipelineDepth)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// pipelineDepth is how many requests are sent before the first response is read.
const pipelineDepth = 50

// sendUnauthorizedBatch pipelines the given number of requests on conn and then reads the responses.
func sendUnauthorizedBatch(
	conn net.Conn,
	responses *bufio.Reader,
	server string,
	counter *atomic.Int64,
	numRequests int,
) error {
	var text strings.Builder
	for range numRequests {
		n := counter.Add(1)
		body := fmt.Sprintf(`{"instance":"instance-%d"}`, n)
		fmt.Fprintf(&text, "PUT /register/service-%d/10.%d.%d.%d:9000 HTTP/1.1\r\nHost: %s\r\nAuthorization: "+
			"Bearer token-%d\r\nX-Rollcall-Actor: stranger-%d\r\nContent-Length: %d\r\n\r\n%s",
			n, n>>16&255, n>>8&255, n&255, server, n, n, len(body), body)
	}
	if _, err := io.WriteString(conn, text.String()); err != nil {
		return err
	}
	for range numRequests {
		resp, err := http.ReadResponse(responses, nil)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err == nil && resp.StatusCode == http.StatusOK {
			err = fmt.Errorf("an unauthorized request got status 200: %s", body)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// HeapBytes returns the size of an EDS server's heap after a garbage collection. The argument debug is the address
// given to the server's --debug flag.
func HeapBytes(ctx context.Context, debug string) (int, error) {
	profile, err := localfleet.NewAPI(debug).Expect(ctx, http.StatusOK,
		http.MethodGet, "/debug/pprof/heap?gc=1&debug=1", "")
	if err != nil {
		return 0, err
	}
	_, bytes, _ := strings.Cut(profile, "\n# HeapAlloc = ")
	bytes, _, _ = strings.Cut(bytes, "\n")
	return strconv.Atoi(bytes)
}
