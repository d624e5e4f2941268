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
type Info struct {
	ID, Name    string
	Running     bool
	StopTimeout time.Duration // How long it has to exit after the stop signal.
}

// validReference matches a valid container name or ID prefix.
var validReference = regexp.MustCompile(`^/?[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)

// Find returns the container with the given name or ID prefix. known is false if there is none.
func Find(ctx context.Context, socket, name string) (info Info, known bool, err error) {
	if !validReference.MatchString(name) {
		return info, false, nil
	}
	var c container
	err = newEngineClient(socket).getJSON(ctx,
		"/containers/"+strings.TrimPrefix(name, "/")+"/json", nil, maxInspectBytes, &c)
	switch {
	case isNotFound(err):
		return info, false, nil
	case err != nil:
		return info, false, err
	case c.ID == "":
		return info, false, fmt.Errorf("the container engine at %s returned no details for container %s", socket, name)
	}
	return Info{
		ID:          c.ID,
		Name:        c.name(),
		Running:     c.State.Pid != 0,
		StopTimeout: c.stopTimeout(),
	}, true, nil
}

// Running returns the sorted names of the running containers.
func Running(ctx context.Context, socket string) (names []string, err error) {
	var all []struct {
		Names []string `json:"Names"`
	}
	err = newEngineClient(socket).getJSON(ctx, "/containers/json", url.Values{}, maxListBytes, &all)
	for _, c := range all {
		if len(c.Names) > 0 {
			names = append(names, strings.TrimPrefix(c.Names[0], "/"))
		}
	}
	slices.Sort(names)
	return names, err
}
