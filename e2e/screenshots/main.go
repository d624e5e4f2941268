// Command screenshots takes the pictures of the console that the manual shows. It runs a real fleet in a private
// network namespace, sends it a small load while deploys and failures happen, and then photographs the console in a real
// browser. It needs root or unprivileged user namespaces.
//
// Run it with `make screenshots`, which takes ten minutes. To try out a change, add `ARGS="-out DIRECTORY"`.
// The manual's pictures use the font Inter, which is in Debian's package fonts-inter.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// overhead limits the time for everything but the history: building, starting and photographing.
	overhead = 10 * time.Minute

	// maxSize limits a picture's size in bytes, because every reader of the manual downloads it.
	maxSize = 256 << 10

	// attempts is how often a picture is tried, because a busy machine can make the browser lose a request.
	attempts = 3

	// binaryVariable has the path of rollcall. It is set only for the copy of this program that runs in the namespace.
	binaryVariable = "ROLLCALL_SCREENSHOTS_BINARY"
)

// pictures lists the console's screens, each with a text that appears once the screen is complete.
var pictures = []struct {
	name, address, shows string
	width, height        int64
}{
	{"overview", "/#/", "drain 127.0.0.1", 1660, 1090},
	{"service", "/#/services/shop", "went from version 2.4.0 to 2.4.1", 1500, 1310},
	{"activity", "/#/activity?since=1h", "went and returned", 1500, 850},
}

func main() {
	history := flag.Duration("history", 10*time.Minute, "how long the fleet runs before the pictures are taken")
	out := flag.String("out", "docs/images", "directory for the pictures")
	flag.Parse()
	if err := run(*history, *out); err != nil {
		fmt.Fprintln(os.Stderr, "screenshots:", err)
		os.Exit(1)
	}
}

func run(history time.Duration, out string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, history+overhead)
	defer cancel()
	dir, err := os.MkdirTemp("", "rollcall-screenshots-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	if binary := os.Getenv(binaryVariable); binary != "" {
		return runFleet(ctx, binary, dir, history, out)
	}
	// The build comes first, because it may have to download modules.
	binary, err := binaries.Build(ctx, dir)
	if err != nil {
		return err
	}
	isolated, err := isolatedCommand(ctx, dir, os.Args[1:]...)
	if err != nil {
		return err
	}
	isolated.Env = append(os.Environ(), binaryVariable+"="+binary)
	if err := isolated.Run(); err != nil {
		return fmt.Errorf("run the fleet in a network namespace: %w", err)
	}
	return nil
}

func runFleet(ctx context.Context, binary, dir string, history time.Duration, out string) error {
	// The browser starts first, so that a failure to start it does not waste the fleet's run.
	page, stop, err := browser.Open(ctx)
	if err != nil {
		return err
	}
	defer stop()
	fleet, err := newShopFleet(binary, dir)
	if err != nil {
		return err
	}
	defer fleet.kill()
	if err := fleet.start(ctx); err != nil {
		return fmt.Errorf("start the fleet: %w", err)
	}
	console := "http://" + fleet.Addresses.HTTP
	fmt.Printf("the fleet runs for %s; its console is at %s/ in the network of process %d\n", history, console, os.Getpid())
	if err := fleet.playEvents(ctx, history); err != nil {
		return fmt.Errorf("play the fleet's history: %w", err)
	}
	return photograph(ctx, page, console, out)
}

func photograph(ctx context.Context, page *browser.Page, console, out string) error {
	if err := os.MkdirAll(out, 0o750); err != nil {
		return err
	}
	for _, p := range pictures {
		if err := page.Do(chromedp.EmulateViewport(p.width, p.height)); err != nil {
			return err
		}
		var err error
		for range attempts {
			if err = takeScreenshot(ctx, page, console, p.address, p.shows, filepath.Join(out, p.name+".png")); err == nil {
				break
			}
			fmt.Printf("%s: an attempt failed: %v\n", p.name, err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

func takeScreenshot(ctx context.Context, p *browser.Page, console, address, readyText, file string) error {
	// The blank page makes the browser load the console again, although only the fragment may have changed.
	if err := p.Do(chromedp.Navigate("about:blank")); err != nil {
		return err
	}
	p.TakeProblems(console)
	if err := p.Do(chromedp.Navigate(console + address)); err != nil {
		return err
	}
	if err := p.AwaitText(ctx, readyText); err != nil {
		return err
	}
	// The charts are loaded by a separate request, after the text.
	if err := backoff.Sleep(ctx, 3*time.Second); err != nil {
		return err
	}
	if problems := p.TakeProblems(console); len(problems) > 0 {
		return fmt.Errorf("the page did not load completely: %q", problems)
	}
	png, err := chromedp.Run(p.Context(), chromedp.CaptureScreenshot())
	if err != nil {
		return err
	}
	if len(png) > maxSize {
		return fmt.Errorf("the picture has %d bytes, and the limit is %d: make the window smaller", len(png), maxSize)
	}
	return os.WriteFile(file, png, 0o600)
}
