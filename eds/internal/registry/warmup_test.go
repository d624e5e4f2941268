package registry

import (
	"testing"
	"time"
)

func TestNewEndpointGainsWeightGraduallyDuringSlowStart(t *testing.T) {
	for name, lines := range map[string]string{
		"the weight rises from a tenth in five steps": `
			a-c join
			10m warmup 50s
			want weight a 10
			10m d join
			want weight a 10
			want weight d 1
			want warmth a 0
			want warmth d 1
			610s want weight d 3
			620s want weight d 5
			640s want weight d 9
			650s want weight d 10
			want warmth d 0
			want quiet
			660s warmup off
			want weight a 1
			want weight d 1`,
		"there is no warm-up if most endpoints are new": `
			a b join
			10m warmup 50s
			10m cd join
			want weight c 1
			10m e join
			want weight c 10
			want weight e 10
			650s want weight c 10`,
		"a split's group keeps its share during a warm-up": `
			a b join
			b newer
			10m warmup 50s
			split 50
			10m c newer and c join
			want weight a 10240
			want weight b 9310
			want weight c 931`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestSlowStartWeightRisesInStepsWithEndpointAge(t *testing.T) {
	for age, want := range map[time.Duration]uint32{-time.Hour: 1, 0: 1, 12*time.Second - 1: 1, 12 * time.Second: 3, 59 * time.Second: 9, time.Minute: fullWarmth, time.Hour: fullWarmth, 60 * 365 * 24 * time.Hour: fullWarmth} {
		if got, _ := warmthAt(age, time.Minute); got != want {
			t.Errorf("after %s, the warmth is %d tenths, want %d", age, got, want)
		}
	}
}
