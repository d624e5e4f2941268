package setup

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

func newKeygenToken() *cobra.Command {
	var (
		name, role string
		services   []string
	)
	c := &cobra.Command{
		Use:   "token",
		Short: "Print a new bearer token for the HTTP API, and its --http-tokens line to standard error",
		Long: `Prints a new token to standard output. Give it to its owner. The line printed to standard
error goes into the --http-tokens file of rollcall eds, and does not reveal the token.`,
		Example: "  (umask 077; rollcall keygen token --role operator --name alice > alice.token 2>> tokens)",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := cli.Required(c, "name"); err != nil {
				return err
			}
			r, err := auth.ParseRole(role)
			if err != nil {
				return cli.Usage(fmt.Errorf("--role: %w", err))
			}
			if len(services) > 0 && r != auth.Registrar {
				return cli.Usage(errors.New("--services is for --role registrar: the other roles apply to all services"))
			}
			for _, service := range services {
				if err := fleet.CheckService(service); err != nil {
					return cli.Usage(fmt.Errorf("--services: %w", err))
				}
			}
			return printKeyPair(c, func() (token, line string, err error) {
				if token, line, err = auth.NewToken(auth.Identity{
					Name:     name,
					Role:     r,
					Services: strings.Join(services, ","),
				}); err != nil {
					err = fmt.Errorf("--name: %w", err)
				}
				return token, line, err
			})
		},
	}
	c.Flags().StringVar(&role, "role", string(auth.Viewer), "role of the owner: viewer, operator or registrar")
	c.Flags().StringSliceVar(&services, "services", nil,
		"services that the owner may register, with --role registrar (default: any)")
	c.Flags().StringVar(&name, "name", "", "owner of the token, as shown in the log and the audit trail")
	return c
}
