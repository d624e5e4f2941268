// Command screenshots takes the pictures of the console that the README shows: of a real fleet in
// which an endpoint was killed and another one drained, in a real browser. Run it from inside the
// module: make screenshots.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e"
	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	within = 2 * time.Minute
	folder = "docs/images"

	width, height = 1200, 620
	maxSize       = 150 << 10 // bytes of a picture: all readers of the README load it
)

// pictures are the screens, with a text that shows that each is complete.
var pictures = []struct{ name, address, shows string }{
	{"overview", "/#/", "Requests, 10 minutes"},
	{"service", "/#/services/shop", "disk errors"},
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "screenshots:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "rollcall-screenshots-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	fleet, err := start(ctx, dir)
	if fleet != nil {
		defer fleet.Kill()
	}
	if err != nil {
		return err
	}
	page, stop, err := browser.Open(ctx)
	if err != nil {
		return err
	}
	defer stop()
	if err := errors.Join(os.MkdirAll(folder, 0o750), page.Do(chromedp.EmulateViewport(width, height))); err != nil {
		return err
	}
	for _, p := range pictures {
		if err := take(ctx, page, "http://"+fleet.Addresses.HTTP+p.address, p.shows, filepath.Join(folder, p.name+".png")); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// start runs a fleet of two services with one endpoint killed and one drained.
func start(ctx context.Context, dir string) (*localfleet.Fleet, error) {
	binary, err := e2e.Build(ctx, dir)
	if err != nil {
		return nil, err
	}
	addresses, err := localfleet.Fresh()
	if err != nil {
		return nil, err
	}
	f := localfleet.NewFleet(localfleet.Options{Binary: binary, Dir: dir, Addresses: addresses, Service: "shop", Pool: localfleet.OwnPool()})
	if _, err := f.EDS(ctx); err != nil {
		return f, err
	}
	var last *localfleet.Upstream
	for _, args := range [][]string{{"--az", "us-east1-b"}, {"--az", "us-east1-b"}, {"--az", "us-east1-c"}, {"--az", "us-east1-c"}, {"--service", "payments", "--az", "us-east1-b"}, {"--service", "payments", "--az", "us-east1-c"}} {
		port, err := localfleet.FreePort()
		if err != nil {
			return f, err
		}
		if last, err = f.Upstream(ctx, port, args...); err != nil {
			return f, err
		}
	}
	if _, err := f.Envoy(ctx, "grpc", "--service", "payments", "--node-id", "edge-1"); err != nil {
		return f, err
	}
	requests := localfleet.NewClient(addresses.Listener, true)
	context.AfterFunc(ctx, requests.Close)
	localfleet.StartLoad(ctx, requests, 50)
	last.Kill()
	shop, err := f.API.Service(ctx, "shop")
	if err != nil {
		return f, err
	}
	_, err = f.API.Expect(ctx, 200, "PATCH", "/edsservice/shop/hosts/"+localfleet.Local(shop.Hosts[0].Port), `{"state":"drain","expires_in":"1h","reason":"disk errors"}`)
	return f, err
}

func take(ctx context.Context, p *browser.Page, url, shows, file string) error {
	if err := p.Do(chromedp.Navigate(url)); err != nil {
		return err
	}
	if err := p.Shows(ctx, shows); err != nil {
		return err
	}
	png, err := chromedp.Run(p.Context(), chromedp.CaptureScreenshot())
	if err != nil {
		return err
	}
	if len(png) > maxSize {
		return fmt.Errorf("the picture has %d bytes: want %d at most", len(png), maxSize)
	}
	return os.WriteFile(file, png, 0o600)
}
