package harness

import (
	"encoding/base64"
	"regexp"
)

var passwordRow = regexp.MustCompile(`(?m)^(\S+) +([A-Z2-7]{26})$`)

// PrintedPasswords returns the passwords in the output of rollcall set, by user.
func PrintedPasswords(output string) map[string]string {
	passwords := make(map[string]string)
	for _, row := range passwordRow.FindAllStringSubmatch(output, -1) {
		passwords[row[1]] = row[2]
	}
	return passwords
}

// BasicAuth returns the value of the header Authorization for a user.
func BasicAuth(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// SetLogin runs rollcall set with the flags, waits for the Envoys, and returns the new passwords by user.
func (h *Fleet) SetLogin(service string, flags ...string) map[string]string {
	h.T.Helper()
	code, output := Rollcall(h.T, append([]string{"set", service, "--wait", "--server", h.Addresses.HTTP}, flags...)...)
	if code != 0 {
		h.T.Fatalf("rollcall set %s %.100q: exit code %d: %s", service, flags, code, output)
	}
	return PrintedPasswords(output)
}
