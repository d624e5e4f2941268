package containers

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Found is a container, with labels or without.
type Found struct {
	ID, Name string
	Runs     bool
	Grace    time.Duration // that it has to end by itself after the signal to stop
}

// reference is a name that engines allow, or the beginning of an id.
var reference = regexp.MustCompile(`^/?[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)

// Find returns the container that has a name, or whose id begins so. It reports false if there is none.
func Find(ctx context.Context, socket, name string) (f Found, known bool, err error) {
	if !reference.MatchString(name) {
		return f, false, nil
	}
	var c container
	err = newEngine(socket).read(ctx, "/containers/"+strings.TrimPrefix(name, "/")+"/json", nil, maxInspect, &c)
	switch {
	case gone(err):
		return f, false, nil
	case err != nil:
		return f, false, err
	case c.ID == "":
		return f, false, fmt.Errorf("the container engine at %s says nothing of container %s", socket, name)
	}
	return Found{ID: c.ID, Name: c.name(), Runs: c.State.Pid != 0, Grace: c.ends()}, true, nil
}

// Running returns the names of the containers that run.
func Running(ctx context.Context, socket string) (names []string, err error) {
	var all []struct {
		Names []string `json:"Names"`
	}
	err = newEngine(socket).read(ctx, "/containers/json", url.Values{}, maxList, &all)
	for _, c := range all {
		if len(c.Names) > 0 {
			names = append(names, strings.TrimPrefix(c.Names[0], "/"))
		}
	}
	slices.Sort(names)
	return names, err
}
