package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	sendWithin = 10 * time.Second // less than hold
	resend     = time.Minute      // to Alertmanager
	lastsFor   = 4 * resend       // an alert that is not sent again
	retryFirst = 5 * time.Second
	retryMost  = time.Minute
	restMost   = 10 * time.Minute // that a receiver may want
)

// refusal is an answer other than 2xx.
type refusal struct {
	said  string
	after time.Duration // the receiver wants to be left alone for so long
}

func (r *refusal) Error() string { return r.said }

// send sends notes, and reports whether a receiver has taken them. Each Alertmanager of a cluster wants
// all alerts, since they tell each other only what they have notified of: err names those without.
func (c *config) send(ctx context.Context, from source, notes []Note, now time.Time) (taken bool, err error) {
	message := c.body.fill(from.values(notes, now))
	if len(c.Alertmanagers) > 0 {
		message = encode(from.alerts(notes, now))
	}
	for _, u := range c.urls {
		if failed := post(ctx, c.client, u, c.authorization, message, now); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", hostOf(u), failed))
		} else {
			taken = true
		}
	}
	return taken, err
}

// post returns errors without the URL, which may be a secret.
func post(ctx context.Context, client *http.Client, to, authorization string, message []byte, now time.Time) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(message))
	if err != nil {
		return errors.New("its URL cannot be used")
	}
	req.Header.Set("Content-Type", "application/json")
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	resp, err := client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4096)) // what it has of a reason
	if resp.StatusCode/100 == 2 {
		return nil
	}
	said := without(strings.TrimSpace(string(body)), req.URL.RequestURI(), authorization)
	r := &refusal{said: fmt.Sprintf("it answers %s: %s", resp.Status, sanitize.Clean(sanitize.Shorten(said, 300)))}
	if resp.StatusCode/100 == 3 {
		r.said = fmt.Sprintf("it answers %s, and redirects are not followed: give the URL that it names", resp.Status)
	}
	r.after = restOf(resp.Header.Get("Retry-After"), now)
	return r
}

// restOf reads a Retry-After: seconds, or a date (RFC 9110, section 10.2.3).
func restOf(text string, now time.Time) (rest time.Duration) {
	if s, err := strconv.Atoi(text); err == nil {
		rest = time.Duration(min(s, int(restMost/time.Second))) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		rest = at.Sub(now)
	}
	return min(max(rest, 0), restMost)
}

// without returns said without the parts of secrets: some receivers repeat a path that they do not know.
func without(said string, secrets ...string) string {
	for _, secret := range secrets {
		for _, part := range strings.FieldsFunc(secret, func(r rune) bool { return strings.ContainsRune("/?&=: ", r) }) {
			if len(part) >= 6 { // others are words rather than secrets
				said = strings.ReplaceAll(said, part, "…")
			}
		}
	}
	return said
}
