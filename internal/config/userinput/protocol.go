package userinput

import "strings"

// CorrectProtocol returns "h2" and a warning for the protocol name "http1h2", and any other name unchanged. That name is
// a mistake, but container labels and HTTP registrations that contain it have to keep working.
func CorrectProtocol(name string) (corrected, warning string) {
	if strings.EqualFold(name, "http1h2") {
		return "h2", `the protocol "http1h2" does not exist and is treated as h2: change it to h2 or http1`
	}
	return name, ""
}
