package registry

import (
	"fmt"
	"slices"
	"strings"
)

// DescribeNeed says which requests would fail without ep, because it is the last of its group in the split. It returns ""
// if no further requests would fail, or if ep is not in service.
func (s Service) DescribeNeed(ep *Endpoint) string {
	if s.Split == nil || !ep.Served {
		return ""
	}
	spec := s.Split.Override.Split
	group := spec.GroupOfEndpoint(&ep.Endpoint)
	if group < 0 || s.Split.Served[group] > 1 { // This keeps a call for each endpoint of a large service cheap.
		return ""
	}
	available := s.Available()
	now := s.FailingShare(available)
	without := s.FailingShare(slices.DeleteFunc(available, func(other *Endpoint) bool { return other == ep }))
	if without <= now {
		return ""
	}
	return fmt.Sprintf("%s of the requests to %s would fail without it, because it is the last endpoint of its group "+
		"in the split (%s)", without, s.Name, spec.GroupName(group))
}

// DescribeDropped says which requests fail because a group of the split has no endpoint in service, or returns "".
func (s Service) DescribeDropped() string {
	if s.Split == nil {
		return ""
	}
	failing := s.FailingShare(s.Available())
	if failing == 0 {
		return ""
	}
	var empty []string
	spec := s.Split.Override.Split
	for i, g := range spec.Groups {
		if g.Share > 0 && s.Split.Served[i] == 0 {
			empty = append(empty, spec.GroupName(i))
		}
	}
	return fmt.Sprintf("%s of the requests to %s fail, because a group of its split has no endpoint in service (%s)",
		failing, s.Name, strings.Join(empty, ", "))
}
