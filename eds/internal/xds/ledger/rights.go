package ledger

// AccessCheck returns the reason why a client may not read the named service, or "" if it may.
type Rights func(name string) (denied string)

// SetAccessCheck replaces the client's access check and returns the previous one. Until it is first called, the client
// may read everything.
func (a *Acks) Permit(rights Rights) (before Rights) {
	if p := a.rights.Swap(&rights); p != nil {
		before = *p
	}
	return before
}

// Denied returns the reason why the client may not read the named service, or "" if it may.
func (a *Acks) Denied(name string) string {
	if rights := a.rights.Load(); rights != nil && *rights != nil {
		return (*rights)(name)
	}
	return ""
}
