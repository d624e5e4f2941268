package joinserver

import (
	"encoding/base64"
	"strings"
)

// isRedundantInvitation reports whether an invitation offers a machine nothing new: either the machine joined with it,
// or it is for the role and permissions that the machine has. Every server can tell the first case, even after the
// invitation has been deleted.
func (s *Store) isRedundantInvitation(m Machine, encodedSecret string) bool {
	secret, err := base64.RawURLEncoding.DecodeString(encodedSecret)
	if err != nil {
		return false
	}
	secretHash := hashSecret(secret)
	if id, _, _ := strings.Cut(m.Invitation, " "); id != "" && strings.HasPrefix(secretHash, id) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i, known := s.invitations[secretHash]
	if i.HTTPS { // Such an invitation never changes the role of a machine that has joined.
		return m.HTTPS
	}
	return known && i.Role == m.Role
}

// hasName reports whether a machine has the name that it would get if it asked for wanted. An empty name matches any.
func hasName(m Machine, wanted string) bool {
	name := sanitizeName(wanted, m.Address)
	return wanted == "" || m.Name == name || m.Name == name+"-"+shortKey(m.Key)
}
