package client

import (
	"encoding/json"
	"testing"
)

func TestCustomTagNamedLikeABuiltInTagProducesNoDuplicateJSONKey(t *testing.T) {
	b, err := json.Marshal(Tags{Weight: 5, Further: map[string]string{"canary": "yes", "load_balancing_weight": "7", "region": "r", "version": "2"}})
	if want := `{"az":"","region":"r","canary":"yes","load_balancing_weight":5,"version":"2"}`; err != nil || string(b) != want {
		t.Errorf("encoded %s, %v, want %s", b, err, want)
	}
}
