package replace

import (
	"slices"
	"strings"
	"testing"
)

const dependentServices = `"cache":{},
	"pg":{"volumes":[{"type":"volume","source":"pg","target":"/data"}]},
	"migrate":{"depends_on":{"pg":{"condition":"service_healthy"}}},
	"shop":{"depends_on":{
		"cache":{},"disabled":{"required":false},"migrate":{"condition":"service_completed_successfully"},"pg":{"required":false}}}`

func TestJobsAndStoppedDependenciesAreStartedAfterTheirOwn(t *testing.T) {
	s := composeStarterWith(t, dependentServices, "cache-1 compose:cache", "pg-1 compose:pg stopped", "migrate-1 compose:migrate stopped")
	want := []dependency{{name: "pg", needsHealth: true, isRequired: true}, {name: "migrate", isJob: true, isRequired: true}}
	if err := s.planDependencies(t.Context(), []string{"shop"}, "up"); err != nil || !slices.Equal(s.dependencies, want) {
		t.Errorf("it starts %+v, and the error is %v", s.dependencies, err)
	}
}

func TestDependencyIsNotStartedOnTheVolumeOfAnotherDatabase(t *testing.T) {
	s := composeStarterWith(t, dependentServices, "manual site_pg:/data")
	assertRefusal(t, "error", s.planDependencies(t.Context(), []string{"shop"}, "up"), "manual and the new container would write")
}

func TestFailedJobShowsItsLog(t *testing.T) {
	s := composeStarterWith(t, dependentServices, "migrate-1 compose:migrate failed")
	var out strings.Builder
	s.Out = &out
	assertText(t, "error", errorText(s.awaitJob(t.Context(), "migrate")), "migrate-1 has exited with code 3")
	assertText(t, "output", out.String(), "the log of migrate-1")
}
