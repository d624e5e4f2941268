package app

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// maxSilence limits the wait for the next line of a held request. The server sends a line at least every 15 s.
const maxSilence = 20 * time.Second

// leaseRegistrar registers with PUT /register, in the same way as the samples in examples/programs.
type leaseRegistrar struct {
	Config
	api *failoverClient
}

func (r *leaseRegistrar) path() string { return "/register/" + r.Service + "/" + r.Addr }

func (r *leaseRegistrar) body() string {
	return fmt.Sprintf(`{"health":%q,"instance":%q}`, HealthPath, r.ID)
}

func (r *leaseRegistrar) keepRegistered(ctx context.Context) {
	for ctx.Err() == nil {
		renewAfter, err := r.register(ctx)
		if err != nil && ctx.Err() == nil {
			slog.Warn("cannot register", "err", err)
			renewAfter = time.Second
		}
		_ = backoff.Sleep(ctx, renewAfter) // The loop ends when ctx is done.
	}
}

// register sends one request and reads the response to its end. It returns when to send the next request.
func (r *leaseRegistrar) register(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	path := r.path()
	if r.Mechanism != Renewed {
		path += "?hold=true"
	}
	response, err := r.api.open(ctx, http.MethodPut, path, r.body())
	if err != nil {
		return 0, err
	}
	defer response.Close()
	silence := time.AfterFunc(maxSilence, cancel)
	defer silence.Stop()
	status := client.Registration{Again: 1}
	lines := bufio.NewScanner(response)
	for lines.Scan() {
		silence.Reset(maxSilence)
		if len(lines.Bytes()) == 0 {
			continue
		}
		slog.Info("registration response", "line", lines.Text())
		if err := json.Unmarshal(lines.Bytes(), &status); err != nil {
			return 0, err
		}
	}
	return time.Duration(status.Again) * time.Second, lines.Err()
}

func (r *leaseRegistrar) deregister(ctx context.Context) error {
	return r.api.send(ctx, http.MethodDelete, r.path()+"?wait=acked", r.body())
}
