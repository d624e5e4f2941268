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
	sendTimeout    = 10 * time.Second
	resendInterval = time.Minute        // How often all alerts are resent to Alertmanager.
	alertTTL       = 4 * resendInterval // Alertmanager resolves an alert that is not resent within this time.
	minBackoff     = 5 * time.Second
	maxBackoff     = time.Minute
	maxRetryAfter  = 10 * time.Minute // Caps a receiver's Retry-After.
)

// statusError is a response with a status other than 2xx.
type statusError struct {
	message    string
	retryAfter time.Duration // From the Retry-After header.
}

func (e *statusError) Error() string { return e.message }

// send sends notifications to every receiver (the webhook, or each Alertmanager), and reports whether at least one
// accepted them. The error lists those that did not. Every Alertmanager in a cluster needs all alerts, because they
// only replicate which notifications they have sent.
func (c *config) send(
	ctx context.Context,
	from sender,
	notifications []Notification,
	now time.Time,
) (accepted bool, err error) {
	message := c.body.render(from.templateValues(notifications, now))
	if len(c.Alertmanagers) > 0 {
		message = encode(from.alerts(notifications, now))
	}
	for _, u := range c.urls {
		if failed := post(ctx, c.client, u, c.authorization, message, now); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", hostOf(u), failed))
		} else {
			accepted = true
		}
	}
	return accepted, err
}

// post sends one message.
func post(ctx context.Context, client *http.Client, target, authorization string, message []byte, now time.Time) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(message))
	if err != nil {
		return errors.New("its URL cannot be used")
	}
	req.Header.Set("Content-Type", "application/json")
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	_, err = doRequest(client, req, now)
	return err
}

// doRequest returns the start of the response's body, or an error unless the status is 2xx. Its errors omit the URL,
// which may be secret.
func doRequest(client *http.Client, req *http.Request, now time.Time) (string, error) {
	resp, err := client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return "", failed.Err
	}
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4096)) // A partial body is good enough for the error message.
	if resp.StatusCode/100 == 2 {
		return string(body), nil
	}
	text := redactSecrets(strings.TrimSpace(string(body)), req.URL.RequestURI(), req.Header.Get("Authorization"))
	r := &statusError{
		message: fmt.Sprintf("the receiver returned %s: %s", resp.Status, sanitize.Clean(sanitize.Shorten(text, 300))),
	}
	if resp.StatusCode/100 == 3 {
		r.message = fmt.Sprintf("the receiver returned %s, and redirects are not followed: use the target URL",
			resp.Status)
	}
	r.retryAfter = parseRetryAfter(resp.Header.Get("Retry-After"), now)
	return "", r
}

// parseRetryAfter parses a Retry-After header, which is a number of seconds or a date (RFC 9110, section 10.2.3).
func parseRetryAfter(text string, now time.Time) (delay time.Duration) {
	if s, err := strconv.Atoi(text); err == nil {
		delay = time.Duration(min(s, int(maxRetryAfter/time.Second))) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		delay = at.Sub(now)
	}
	return min(max(delay, 0), maxRetryAfter)
}

// redactSecrets removes the components of secrets from text, because some receivers echo an unknown path in their
// error.
func redactSecrets(text string, secrets ...string) string {
	for _, secret := range secrets {
		for _, part := range strings.FieldsFunc(secret, func(r rune) bool { return strings.ContainsRune("/?&=: ", r) }) {
			if len(part) >= 6 { // Shorter components are probably ordinary words.
				text = strings.ReplaceAll(text, part, "…")
			}
		}
	}
	return text
}
