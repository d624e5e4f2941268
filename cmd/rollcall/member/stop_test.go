package member

import "testing"

func TestSocketOfTheEngineMayBeWrittenAsDockerDoes(t *testing.T) {
	for given, want := range map[string]string{"unix:///run/docker.sock": "/run/docker.sock", "/run/docker.sock": "/run/docker.sock"} {
		if got := engineSocketOrDefault(given); got != want {
			t.Errorf("%s stands for %s, want %s", given, got, want)
		}
	}
}
