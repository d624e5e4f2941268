package operator

import (
	"io"
	"testing"
)

func TestPingSaysWhetherAServerAnswers(t *testing.T) {
	r := newTestAPI(t)
	for server, up := range map[string]bool{r.URL: true, "http://127.0.0.1:1": false} {
		c := newPing()
		c.SetOut(io.Discard)
		c.SetArgs([]string{"--server", server})
		if err := c.ExecuteContext(t.Context()); (err == nil) != up {
			t.Errorf("%s: %v", server, err)
		}
	}
}
