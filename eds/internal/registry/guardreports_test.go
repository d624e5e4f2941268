package registry

import "testing"

// guardHoldsThreeOfFive begins the scripts in which the guard holds a, b and c.
const guardHoldsThreeOfFive = `
	a-e join and a-e good
	1m abc silent
	want held abc
`

func TestUnreachableEndpointsAreRemovedDespiteTheMassRemovalGuardIfClientRequestsFail(t *testing.T) {
	for _, report := range []string{"fail", "suspicious", "few"} {
		play(t, guardHoldsThreeOfFive+`
			61s ab `+report+`
			want served cde
			want guard on
			62s c `+report+`
			want served de
			want guard off
			want a silent
			70s abc idle    # They get no more requests.
			20m
			want served de
			abc good
			want served a-e`)
	}
}

func TestMassRemovalGuardKeepsEndpointsThatSomeClientsReach(t *testing.T) {
	play(t, guardHoldsThreeOfFive+`
		61s a cut and b work
		5m
		want held abc`)
}

func TestMassRemovalGuardKeepsWorkingEndpointsAfterFailingEndpointsAreRemoved(t *testing.T) {
	play(t, guardHoldsThreeOfFive+`
		61s ab fail and c work
		10m
		want held c
		11m
		want served de`)
}

func TestMassRemovalGuardRestoresARemovedEndpointIfAClientReachesIt(t *testing.T) {
	play(t, guardHoldsThreeOfFive+`
		61s abc fail
		want served de
		62s a work
		want served ade
		want guard on`)
}

func TestClientFailureReportsNeverRemoveTheLastEndpointsOfAService(t *testing.T) {
	play(t, guardHoldsThreeOfFive+`
		z of other and z good
		61s de late and abc fail
		want held abc
		62s de answer
		want served dez
		63s de late
		want served dez
		64s de dead
		want served abcz`)
}

func TestClientFailureReportsDoNotRemoveUnreachableEndpointsWhoseProcessIsAlive(t *testing.T) {
	play(t, `
		a-e join and a-e good
		1m abc contradicted
		61s abc fail
		want served a-e`)
}

func TestFewFailuresDoNotMakeAHealthyEndpointAnOutlier(t *testing.T) {
	play(t, `
		a-e join and a-e good
		1m a few
		want a healthy
		61s a suspicious
		62s a few
		want a lying`)
}
