package replace

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestContainerIsFoundAlthoughTheEngineIsBusyWithIt(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for a request to time out")
	}
	var requests atomic.Int32
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			<-r.Context().Done()
			return
		}
		_, _ = w.Write([]byte(`{"Id":"abc","Name":"/shop-1"}`))
	}))
	defer engine.Close()
	var r replacer
	r.Stop.Engine = "tcp://" + engine.Listener.Addr().String()
	if c, known, err := r.find(t.Context(), "abc"); !known || c.Name != "shop-1" {
		t.Errorf("got %+v, %v", c, err)
	}
}
