package console

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The JavaScript modules that decide what the console shows have unit tests in testdata. The tests run in a browser,
// as the modules do.
func TestJavaScriptUnitTestsPassInABrowser(t *testing.T) {
	prereq.Browser(t)
	server := httptest.NewServer(http.FileServer(http.Dir(".")))
	t.Cleanup(server.Close)
	page, closeTab, err := chromium.Tab()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeTab)
	if err := page.Do(chromedp.Navigate(server.URL + "/testdata/")); err != nil {
		t.Fatal(err)
	}
	for _, module := range []string{"state", "verdict", "machines", "health"} {
		failed, err := browser.Eval[[]string](page, "import('/testdata/"+module+".js').then((m) => m.run())")
		if err != nil {
			t.Fatal(err)
		}
		for _, what := range failed {
			t.Errorf("%s: %s", module, what)
		}
	}
}
