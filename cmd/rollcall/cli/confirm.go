package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Confirm prints message as a question, and returns an error unless the user answers yes.
func Confirm(ctx context.Context, stdin io.Reader, out io.Writer, message string) error {
	fmt.Fprintf(out, "%s. Continue? [y/N] ", message)
	answered := make(chan string, 1)
	go func() { // If the user never answers, this goroutine ends with the process.
		line, _ := bufio.NewReader(stdin).ReadString('\n')
		answered <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case answer := <-answered:
		if answer != "y" && answer != "yes" {
			return errors.New("nothing was changed")
		}
		return nil
	}
}

// IsTerminal reports whether in is a terminal.
func IsTerminal(in io.Reader) bool {
	f, ok := in.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
