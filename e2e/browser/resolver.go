package browser

import (
	"strings"

	"github.com/chromedp/chromedp"
)

// ResolveOnly is an option of Open that maps the given host patterns to 127.0.0.1. No other host resolves, except for
// loopback, because Chromium otherwise looks up its vendor's services in the background.
func ResolveOnly(hosts ...string) chromedp.ExecAllocatorOption {
	var rules []string
	for _, host := range hosts {
		rules = append(rules, "MAP "+host+" 127.0.0.1")
	}
	rules = append(rules, "MAP * ~NOTFOUND", "EXCLUDE localhost", "EXCLUDE 127.*")
	return chromedp.Flag("host-resolver-rules", strings.Join(rules, ", "))
}
