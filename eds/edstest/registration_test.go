package edstest_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/edstest"
)

// firstLine sends a request that must succeed, and returns the first line of the response.
func firstLine(t *testing.T, method, url, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() }) // A held request must stay open, or its instance counts as gone.
	line, _ := bufio.NewReader(resp.Body).ReadString('\n')
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s: %s", method, url, resp.Status, line)
	}
	return line
}

func TestApplicationsCanRegisterAndDeregister(t *testing.T) {
	server := edstest.Start(t)
	url := server.URL + "/register/shop/127.0.0.1:9000"
	isServed := func() bool {
		return strings.Contains(firstLine(t, http.MethodGet, server.URL+"/edsservice/shop", ""), `"served":true`)
	}
	firstLine(t, http.MethodPut, url, `{"instance":"old"}`)
	firstLine(t, http.MethodPut, url+"?hold=true", `{"instance":"new"}`)
	for _, step := range []struct {
		instance string
		served   bool
	}{{"old", true}, {"new", false}} {
		answer := firstLine(t, http.MethodDelete, url+"?wait=acked", `{"instance":"`+step.instance+`"}`)
		if !strings.Contains(answer, `"acked":true`) || isServed() != step.served {
			t.Errorf("after the DELETE of %s: answer %s, served %t", step.instance, answer, isServed())
		}
	}
}
