package registry

import "github.com/rollcall-fleet/rollcall/client"

// View returns the configured and actual share of each group in a split, or nil if s is nil.
func (s *Split) View() *client.Shared {
	if s == nil {
		return nil
	}
	v := &client.Shared{Dropped: s.Dropped.Percent()}
	for i, g := range s.Override.Split.Groups {
		v.Groups = append(v.Groups, client.Group{
			Name:    s.Override.Split.GroupName(i),
			Share:   g.Share.Percent(),
			Reached: s.Shares[i].Percent(),
			Served:  s.Served[i],
		})
	}
	return v
}
