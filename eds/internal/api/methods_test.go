package api

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryDocumentedPathAnswersOtherMethodsWith405(t *testing.T) {
	r := newRig(t)
	doc, _ := parsedOpenAPI()
	variable := regexp.MustCompile(`\{\w+\}`)
	for template, item := range doc.Paths.Map() {
		path := variable.ReplaceAllString(template, "abc")
		var documented, wrong []string
		for _, method := range []string{"GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"} {
			if item.GetOperation(method) != nil {
				documented = append(documented, method)
			} else {
				wrong = append(wrong, method)
			}
		}
		for _, method := range wrong {
			got := r.do(method, path, "")
			allowed := strings.Split(got.header.Get("Allow"), ", ")
			allowed = slices.DeleteFunc(allowed, func(m string) bool { return m == http.MethodHead })
			if got.status != http.StatusMethodNotAllowed || !slices.Equal(allowed, documented) {
				t.Errorf("%s %s: status %d allows %q, want 405 and %q", method, path, got.status, allowed, documented)
			}
		}
	}
}
