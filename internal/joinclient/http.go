package joinclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
)

// maxResponseSize limits how many bytes of a response are read.
const maxResponseSize = 1 << 20

// newRequest builds the HTTPS request that sends r to server, which is given as host:port.
func newRequest(ctx context.Context, server, path string, r Request) (*http.Request, error) {
	r.KeepsAuthority = true
	body, err := json.Marshal(r) // #nosec G117 -- the secret is for the server, whose CA was checked
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+server+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	return req, nil
}

// readResponse decodes and validates a server's response. If the server rejected the request, the error is a
// *client.Problem.
func readResponse(server string, resp *http.Response) (response Response, err error) {
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
	switch {
	case err != nil:
		return response, fmt.Errorf("%w from the EDS server at %s: %w", errNoResponse, server, err)
	case resp.StatusCode == http.StatusOK:
		if err := json.Unmarshal(b, &response); err != nil {
			return response, fmt.Errorf("cannot parse the response from the EDS server at %s: %w", server, err)
		}
		response.Servers = slices.DeleteFunc(response.Servers, func(s Server) bool { return !s.isValid() })
		return response, response.validate()
	}
	p := &client.Problem{}
	if json.Unmarshal(b, p) != nil || p.Detail == "" {
		p.Detail = fmt.Sprintf("the EDS server at %s responded with %s and no details: "+
			"check that the address is that of its HTTP API", server, resp.Status)
	}
	p.Status, p.Server, p.Detail = resp.StatusCode, server, client.Printable(p.Detail)
	return response, p
}

// errNoResponse means that no response arrived, although the server may have processed the request.
var errNoResponse = errors.New("no answer")
