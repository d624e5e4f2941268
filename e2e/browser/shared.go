package browser

import (
	"context"
	"sync"
)

// Shared is one browser for all tests of a package, because starting a browser costs more than most tests do. It starts
// when the first tab is opened. The zero value is ready to use.
type Shared struct {
	mu      sync.Mutex
	browser *Browser
}

// Tab opens a new tab, as [Browser.Tab] does.
func (s *Shared) Tab() (p *Page, closeTab func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.browser == nil {
		if s.browser, err = Start(context.Background(), PreferHeadlessShell); err != nil {
			return nil, nil, err
		}
	}
	return s.browser.Tab()
}

// Stop closes the browser if it was started, and waits for it to exit.
func (s *Shared) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.browser != nil {
		s.browser.Stop()
	}
}
