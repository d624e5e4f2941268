package split

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"
)

func TestSplitKeepsItsMeaningInJSON(t *testing.T) {
	for _, tt := range []struct{ given, want string }{
		{given: `{"tag":"version","shares":{"A":5,"a":95}}`},
		{given: `{"tag":"version","shares":{"2":100},"rest":0,"ramp":[{"share":5,"for":"1m0s"},{"share":100}],"abort_on":["nack"]}`},
		{given: `{"tag":"version","shares":{"2":100},"max_errors":1}`}, // Check rejects this, so it must not be dropped.
		{given: `{"tag":"canary","shares":{"TRUE":5},"rest":95}`, want: `{"tag":"canary","shares":{"true":5},"rest":95}`},
	} {
		var s Split
		if err := json.Unmarshal([]byte(tt.given), &s); err != nil {
			t.Errorf("%s: %v", tt.given, err)
			continue
		}
		if got, err := json.Marshal(&s); err != nil || string(got) != cmp.Or(tt.want, tt.given) {
			t.Errorf("%s became %s, %v", tt.given, got, err)
		}
	}
	if j := (*Split)(nil).JSON(); j != nil {
		t.Errorf("the absence of a split became %+v", j)
	}
}

func TestInvalidJSONIsRejectedWithTheNameOfTheField(t *testing.T) {
	for given, want := range map[string]string{
		`{"tag":"canary","shares":{"TRUE":5,"true":95}}`: "a value of canary is given twice",
		`{"shares":{"2":101}}`:                           "shares.2 is 101:",
		`{"rest":-1}`:                                    "rest is -1:",
		`{"max_errors":0.0001}`:                          "max_errors is 0.0001:",
		`{"ramp":[{"share":101}]}`:                       "ramp[0].share is 101:",
		`{"ramp":[{"share":5,"for":"0s"}]}`:              `ramp[0].for is "0s":`,
		`{"ramp":[{"share":5,"for":"soon"}]}`:            `ramp[0].for is "soon":`,
	} {
		if err := json.Unmarshal([]byte(given), new(Split)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %s", given, err, want)
		}
	}
}
