package spelling

import "testing"

func TestNearestIsWhatWasMeant(t *testing.T) {
	names := []string{"near", "lb_policy", "load_balancing_weight", "hosts"}
	for name, want := range map[string]string{
		"nera": "near", "host": "hosts", "lb-policy": "lb_policy", "lbpolicy": "lb_policy", "zone": "", "": "", "x": "",
	} {
		if got := Nearest(name, names); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
	if got := Nearest("a", nil); got != "" {
		t.Errorf("among no names it is %q", got)
	}
}

func TestDistanceIsTheNumberOfChangedBytes(t *testing.T) {
	for pair, want := range map[[2]string]int{{"", ""}: 0, {"abc", ""}: 3, {"", "ab"}: 2, {"abc", "abc"}: 0, {"abc", "axc"}: 1, {"abc", "bc"}: 1, {"kitten", "sitting"}: 3} {
		if got := Distance(pair[0], pair[1]); got != want {
			t.Errorf("between %q are %d, want %d", pair, got, want)
		}
	}
}
