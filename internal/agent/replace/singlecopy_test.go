package replace

import (
	"strings"
	"testing"
)

func TestRefusalSendsTheUserToAnotherMachineOnlyIfThePinnedContainerIsThere(t *testing.T) {
	for pin, want := range map[string]string{
		"db@here":       "To update safely",
		"db@there":      "update it on that machine",
		"10.0.0.1:5432": "To update safely",
		"":              "To update safely",
	} {
		c := singleCopy{service: "db", PinnedCopy: pin, Machine: "here"}
		err := c.refuse(storagePlan{}, func([]hazard) string { return "stop it first" })
		if !strings.Contains(err.Error(), want) {
			t.Errorf("with the pin %q, the error is %q, want %q in it", pin, err, want)
		}
	}
}
