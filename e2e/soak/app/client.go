package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// MachineTLS returns the TLS configuration with which a joined machine calls the API of an EDS server.
func MachineTLS(machineDir string) (*tls.Config, error) {
	config, err := certs.Client(certs.Files{
		PeerCA: filepath.Join(machineDir, "ca.pem"),
		Cert:   filepath.Join(machineDir, "machine.pem"),
		Key:    filepath.Join(machineDir, "machine-key.pem"),
	})
	if err != nil {
		return nil, fmt.Errorf("read the machine's credentials: %w", err)
	}
	return config, nil
}

// failoverClient sends requests to one of several servers, and stays with that server until it fails. It is not safe
// for concurrent use.
type failoverClient struct {
	urls []string // The first is the current one.
	http *http.Client
}

func newFailoverClient(urls []string, tlsConfig *tls.Config) *failoverClient {
	const connectTimeout = 2 * time.Second
	return &failoverClient{urls: urls, http: &http.Client{Transport: &http.Transport{
		DialContext:           (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig:       tlsConfig,
		TLSHandshakeTimeout:   connectTimeout,
		ResponseHeaderTimeout: 12 * time.Second, // A deregistration waits for up to 10 s.
	}}}
}

// open returns the body of the first response with status 200. The caller must close it.
func (c *failoverClient) open(ctx context.Context, method, path, body string) (io.ReadCloser, error) {
	var errs []error
	for range c.urls {
		response, err := c.openAt(ctx, method, c.urls[0]+path, body)
		if err == nil || ctx.Err() != nil {
			return response, err
		}
		errs = append(errs, err)
		c.urls = append(c.urls[1:], c.urls[0])
	}
	return nil, errors.Join(errs...)
}

func (c *failoverClient) openAt(ctx context.Context, method, url, body string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 1024)) // The status is enough if this fails.
		return nil, fmt.Errorf("%s %s: %s: %s", method, url, response.Status, reason)
	}
	return response.Body, nil
}

// send is like open, but discards the response.
func (c *failoverClient) send(ctx context.Context, method, path, body string) error {
	response, err := c.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer response.Close()
	_, err = io.Copy(io.Discard, response)
	return err
}
