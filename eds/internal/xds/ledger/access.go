package ledger

// AccessCheck returns the reason why a client may not read the named service, or "" if it may.
type AccessCheck func(name string) (denied string)

// SetAccessCheck replaces the client's access check and returns the previous one. Until it is first called, the client
// may read everything.
func (a *Acks) SetAccessCheck(check AccessCheck) (before AccessCheck) {
	if p := a.accessCheck.Swap(&check); p != nil {
		before = *p
	}
	return before
}

// Denied returns the reason why the client may not read the named service, or "" if it may.
func (a *Acks) Denied(name string) string {
	if check := a.accessCheck.Load(); check != nil && *check != nil {
		return (*check)(name)
	}
	return ""
}
