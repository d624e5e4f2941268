package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// remoteFlags select the EDS server, the credentials, and the output format.
type remoteFlags struct {
	servers []string
	at      string // id of the EDS server that answers through them; "": they do
	actor   string
	acts    bool // the command has --actor
	output  string
	lines   bool // the output has no end, for which yaml is unsuitable

	token string      // file
	certs certs.Files // PeerCA: the CAs of the servers

	timeout time.Duration // of a request; 0: the client's own

	unsettled func(server string) // see client.Options

	// Set by asks.
	warn    func(text string)                                            // on standard error
	confirm func(ctx context.Context, what string, inScripts bool) error // see confirm
}

// outputs are the values of -o.
var outputs = []string{"table", "json", "yaml"}

func (r *remoteFlags) add(c *cobra.Command) {
	fs := c.Flags()
	fs.StringSliceVar(&r.servers, "server", []string{client.DefaultServer}, "HTTP APIs of EDS servers, as host[:port] or URL, tried in order, comma-separated or repeated; default port 8080; https:// with --ca, --cert or a token for another machine")
	cli.FileVar(fs, &r.token, "token-file", "file with the bearer token (rollcall keygen token)", cli.Secret)
	cli.FileVar(fs, &r.certs.PeerCA, "ca", "PEM certificates of the servers' CAs (default the system's CAs)", cli.Certificate)
	cli.FileVar(fs, &r.certs.Cert, "cert", "PEM client certificate", cli.Certificate)
	cli.FileVar(fs, &r.certs.Key, "key", "PEM key of --cert", cli.Secret)
	usage, words := "output format: table, json or yaml; json is the answer of the API", outputs
	if r.lines {
		usage, words = "output format: table, or json with one object per line", []string{"table", "json"}
	}
	fs.StringVarP(&r.output, "output", "o", "table", usage)
	_ = c.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
	_ = c.RegisterFlagCompletionFunc("server", cobra.NoFileCompletions)
}

// addActor adds the flag of commands that change something.
func (r *remoteFlags) addActor(fs *pflag.FlagSet) {
	fs.StringVar(&r.actor, "actor", os.Getenv("USER"), "name of the operator, for others and the audit")
	r.acts = true
}

// operator returns the value of --actor. Containers, cron and pipelines often have no USER: there it
// is the name of the user who runs the command, "" if the system has none.
func (r *remoteFlags) operator() string {
	if r.actor != "" || !r.acts {
		return r.actor
	}
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username
}

// addAt is for commands that show what differs from one EDS server to another.
func (r *remoteFlags) addAt(c *cobra.Command) {
	c.Flags().StringVar(&r.at, "at", "", "id of another EDS server of the pool that answers through --server (rollcall status -o json lists them)")
	_ = c.RegisterFlagCompletionFunc("at", cobra.NoFileCompletions)
}

// client checks the flags.
func (r *remoteFlags) client() (*client.Client, error) {
	if !slices.Contains(outputs, r.output) {
		return nil, cli.Usage(fmt.Errorf("--output is %q: want one of %s", r.output, strings.Join(outputs, ", ")))
	}
	return r.connect(r.timeout)
}

func (r *remoteFlags) connect(timeout time.Duration) (*client.Client, error) {
	tlsConfig, err := certs.Client(r.certs)
	switch {
	case !reload.Usable(err):
		return nil, cli.Usage(err)
	case err != nil && r.warn != nil:
		r.warn(err.Error())
	}
	token, err := readToken(r.token)
	if err != nil {
		return nil, cli.Usage(fmt.Errorf("--token-file: %w", err))
	}
	c, err := client.New(client.Options{Servers: r.servers, At: r.at, Actor: r.operator(), Timeout: timeout, Token: token, TLS: tlsConfig, Unsettled: r.unsettled})
	if err != nil {
		return nil, cli.Usage(fmt.Errorf("--server: %w", err))
	}
	return c, nil
}

// maxToken bounds a file with a token, in bytes.
const maxToken = 4 << 10

// readToken returns the token in a file; "" without one.
func readToken(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	b, err := reload.ReadFile(path, maxToken)
	if err != nil {
		return "", err
	}
	token, err := textfile.Line(b)
	if err == nil && strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		err = errors.New("it has a space, or a letter that no token has")
	}
	if err != nil {
		return "", fmt.Errorf("%s does not contain exactly one token, the output of rollcall keygen token: %w", path, err)
	}
	return token, nil
}

// print writes document, or with -o table what table writes.
func (r *remoteFlags) print(w io.Writer, document json.RawMessage, table func(w io.Writer, now time.Time) error) error {
	switch r.output {
	case "json":
		b, err := json.MarshalIndent(document, "", "  ")
		if err != nil {
			return fmt.Errorf("read the answer: %w", err)
		}
		_, err = fmt.Fprintf(w, "%s\n", b)
		return err
	case "yaml":
		b, err := yamlfile.FromJSON(document)
		if err != nil {
			return fmt.Errorf("read the answer: %w", err)
		}
		_, err = w.Write(b)
		return err
	default:
		if tty, ok := terminal(w); ok {
			width, _ := size(tty)
			w = show.Terminal{Writer: w, Width: width, Colours: colours()}
		}
		return table(w, time.Now())
	}
}

// done confirms a change in table format; scripts have the exit code.
func (r *remoteFlags) done(out io.Writer, said string) error {
	if r.output != "table" {
		return nil
	}
	_, err := fmt.Fprintln(out, said)
	return err
}

// asks returns the RunE of a command that sends requests to an EDS server.
func (r *remoteFlags) asks(ask func(ctx context.Context, c *client.Client, out io.Writer, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		warn := func(said string, _ ...any) { fmt.Fprintln(cmd.ErrOrStderr(), "rollcall: "+said) }
		r.warn = func(text string) { warn(text) }
		r.confirm = func(ctx context.Context, what string, inScripts bool) error {
			return confirm(ctx, cmd.InOrStdin(), cmd.ErrOrStderr(), what, inScripts)
		}
		if err := cli.CheckFiles(warn, false, cmd.Flags()); err != nil {
			return err
		}
		var once sync.Once
		r.unsettled = func(server string) {
			once.Do(func() {
				warn("the EDS server at " + server + " has not settled yet: its lists may be incomplete")
			})
		}
		c, err := r.client()
		if err != nil {
			return err
		}
		defer c.Close()
		return hinted(ask(cmd.Context(), c, cmd.OutOrStdout(), args), r.certs.Cert != "")
	}
}
