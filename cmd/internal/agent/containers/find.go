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

// Info describes a container, whether or not it has rollcall labels.
type Found struct {
	ID, Name string
	Runs     bool
	Grace    time.Duration // How long it has to exit after the stop signal.
}

// validReference matches a valid container name or ID prefix.
var reference = regexp.MustCompile(`^/?[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)

// Find returns the container with the given name or ID prefix. known is false if there is none.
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

// Running returns the sorted names of the running containers.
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
