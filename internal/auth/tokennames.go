package auth

// TokenNames returns the set of names in the token file. The Authenticator may be nil.
func (a *Authenticator) TokenNames() map[string]bool {
	if a == nil || a.tokens == nil {
		return nil
	}
	names := make(map[string]bool)
	for _, token := range a.tokens.Get().list {
		names[token.id.Name] = true
	}
	return names
}
