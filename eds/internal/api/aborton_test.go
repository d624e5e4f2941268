package api

import (
	"strings"
	"testing"
)

// rampWith returns a ramp with the given further fields.
func rampWith(fields string) string {
	return `{"tag":"version","shares":{"2":100},"rest":0,"ramp":[{"share":5,"for":"1h"},{"share":100}]` + fields + `}`
}

func fileWith(ramp string) string { return `{"services":{"myservice":{"split":` + ramp + `}}}` }

func TestRampHasAllConditionsForARollbackUnlessItSaysOtherwise(t *testing.T) {
	const all = `"abort_on":["guard","endpoint","nack","errors"]`
	for fields, want := range map[string]string{
		``:                      all,
		`,"max_errors":5`:       all,
		`,"abort_on":[]`:        all,
		`,"abort_on":["guard"]`: `"abort_on":["guard"]`,
		`,"abort_on":["NONE"]`:  `"abort_on":["none"]`,
	} {
		for path, body := range map[string]string{"/edsservice/myservice/split": rampWith(fields), "/declared/ci": fileWith(rampWith(fields))} {
			r := newRig(t)
			r.mustAs("ci", 200, "PUT", path, body)
			if got := r.must(200, "GET", "/overrides", "").body; !strings.Contains(got, want) {
				t.Errorf("after PUT %s %s, the overrides lack %s: %s", path, body, want, got)
			}
		}
	}
	newRig(t).must(400, "PUT", "/edsservice/myservice/split", rampWith(`,"abort_on":["none","guard"]`))
}

// What 0.10.0 has stored for a file without abort_on is the same as what none stores.
func TestUnchangedFileRestartsNoRampThatWasStoredWithoutConditions(t *testing.T) {
	r := newRig(t)
	r.mustAs("ci", 200, "PUT", "/declared/ci", fileWith(rampWith(`,"abort_on":["none"]`)))
	exported := r.must(200, "GET", "/declared/ci", "").body
	if !strings.Contains(exported, `"abort_on":["none"]`) {
		t.Errorf("the export would give the ramp conditions: %s", exported)
	}
	for _, tt := range []struct {
		fields    string
		wantSteps int
	}{{``, 0}, {`,"abort_on":["guard","endpoint","nack","errors"]`, 1}, {``, 0}, {`,"abort_on":["none"]`, 1}, {`,"max_errors":7`, 1}} {
		if p := planOf(t, r.mustAs("ci", 200, "PUT", "/declared/ci", fileWith(rampWith(tt.fields)))); len(p.Steps) != tt.wantSteps {
			t.Errorf("with {%s}, the plan is %+v, want %d steps", tt.fields, p, tt.wantSteps)
		}
	}
}
