package install

import (
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// chromium is stopped by the test that compares the outages.
var chromium browser.Shared

// consoleClue is something on the console's Overview that shows an outage, and leads to its explanation.
type consoleClue struct {
	text        string   // The text of an entry on the Overview.
	link        string   // The name of the link to click in that entry.
	explanation []string // What the page shows after that one click.
}

// followClues opens the console of web-1, and checks each clue, starting from the Overview.
func (p *productionFleet) followClues(o outage) {
	if len(o.console) == 0 {
		return
	}
	if p.consoleURL == "" {
		p.consoleURL = p.startConsole()
	}
	page, closeTab, err := chromium.Tab()
	must.NoError(p.T, err)
	defer closeTab() // An open console would use CPU time for the rest of the test.
	for _, clue := range o.console {
		ctx := harness.Context(p.T)
		must.NoError(p.T, page.Do(chromedp.Navigate(p.consoleURL)))
		must.NoError(p.T, page.Until(ctx, "document.querySelector('h1.bad')"))
		must.NoError(p.T, page.Click(ctx, clue.text, clue.link))
		for _, text := range clue.explanation {
			const isExplained = "!document.querySelector('.headline') && says(document.querySelector('main')).includes(%q)"
			must.NoError(p.T, page.Until(ctx, fmt.Sprintf(isExplained, text)))
		}
		p.logf("%s: the console shows %q, and explains it with %q", o.name, clue.text, clue.explanation)
	}
}

// startConsole runs rollcall console on web-1 behind a tunnel, as the manual does with SSH. It returns the login URL.
func (p *productionFleet) startConsole() string {
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))(p.T)
	address := listener.Addr().String() // The port is the same at both ends, because the URL contains it.
	var tunnel sync.WaitGroup
	p.T.Cleanup(func() {
		_ = listener.Close()
		tunnel.Wait()
	})
	tunnel.Go(func() {
		for {
			local, err := listener.Accept()
			if err != nil {
				return
			}
			tunnel.Go(func() { p.forwardToWeb1(local, address) })
		}
	})

	p.web1.sh("systemd-run --quiet --unit console -p StandardOutput=file:/root/console.url " +
		"rollcall console --no-browser --listen " + address)
	p.web1.awaitSuccess("grep login= console.url")
	return p.web1.sh("grep login= console.url")
}

// forwardToWeb1 connects local to an address on web-1, until either side closes its connection.
func (p *productionFleet) forwardToWeb1(local net.Conn, address string) {
	defer local.Close()
	remote, err := p.Dialer(p.web1.host)(p.T.Context(), "tcp", address)
	if err != nil {
		return // The browser reports the closed connection.
	}
	go func() {
		_, _ = io.Copy(remote, local)
		_ = remote.Close()
	}()
	_, _ = io.Copy(local, remote)
}
