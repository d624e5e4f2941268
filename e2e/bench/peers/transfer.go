package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

const (
	roundTrip    = 50 * time.Millisecond
	transferSize = 64 << 20
	transferRuns = 3
)

func measureUpload(ctx context.Context, d *deployment, results samples) error {
	content := make([]byte, transferSize)
	return measureTransfers(ctx, d, results, columnUpload, func(client *http.Client) (int64, error) {
		var received bytes.Buffer
		if _, err := exchange(ctx, client, d.url("/upload"), content, &received); err != nil {
			return 0, err
		}
		return strconv.ParseInt(received.String(), 10, 64)
	})
}

func measureDownload(ctx context.Context, d *deployment, results samples) error {
	return measureTransfers(ctx, d, results, columnDownload, func(client *http.Client) (int64, error) {
		return exchange(ctx, client, d.url(fmt.Sprint("/download?size=", transferSize)), nil, io.Discard)
	})
}

// measureTransfers adds the speeds of a distant caller's transfers to a column. transfer returns how many bytes arrived.
func measureTransfers(
	ctx context.Context,
	d *deployment,
	results samples,
	c column,
	transfer func(*http.Client) (int64, error),
) error {
	link := newDelayedLink(ctx, roundTrip/2)
	defer link.close()
	client := &http.Client{Transport: &http.Transport{
		ForceAttemptHTTP2: true,
		TLSClientConfig:   &tls.Config{RootCAs: d.trusted, MinVersion: tls.VersionTLS12},
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := d.dialProxy(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return link.wrap(conn), nil
		},
	}}
	// This request opens the connection, so that the handshake is not measured.
	if _, err := exchange(ctx, client, d.url("/"), nil, io.Discard); err != nil {
		return err
	}
	for range transferRuns {
		began := time.Now()
		size, err := transfer(client)
		if err != nil {
			return err
		}
		if size != transferSize {
			return fmt.Errorf("%d of %d bytes arrived", size, transferSize)
		}
		results.add(c, transferSize/1e6/time.Since(began).Seconds())
	}
	return nil
}

// exchange posts content over HTTP/2, copies the response's body to w, and returns the size of that body.
func exchange(ctx context.Context, client *http.Client, url string, content []byte, w io.Writer) (int64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(content))
	if err != nil {
		return 0, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.ProtoMajor != 2 {
		return 0, fmt.Errorf("%s is answered with %s over %s: want 200 over HTTP/2", url, resp.Status, resp.Proto)
	}
	return io.Copy(w, resp.Body)
}
