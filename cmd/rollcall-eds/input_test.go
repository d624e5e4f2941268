package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// inputCase is what a person has typed, and what becomes of it.
type inputCase struct {
	line   string // the command, with words separated by |
	env    string // NAME=VALUE
	config string // the file of --config
	flag   string
	want   string // value of flag
	warns  string // what a start warns of, and --check refuses
}

func TestWhatPeopleTypeCountsAsTheyMeanIt(t *testing.T) {
	for _, tt := range []inputCase{
		// Lists.
		{line: "certs|init|--host|A, B", flag: "host", want: "[A,B]"},
		{line: "grpc|bootstrap|--eds|a:1, b:2", flag: "eds", want: "[a:1,b:2]"},
		{line: "envoy|bootstrap|--subset-keys|version, stage", flag: "subset-keys", want: "[version,stage]"},
		{line: "eds|--http-operators|ann, bob|--http-operators|cid", flag: "http-operators", want: "[ann,bob,cid]"},
		{line: "eds|--http-operators|\"Doe, Jane\",ann", flag: "http-operators", want: `["Doe, Jane",ann]`},
		{line: "eds", env: `HTTP_OPERATORS="Doe, Jane"`, flag: "http-operators", want: `["Doe, Jane"]`},
		{line: "eds", env: `HTTP_REGISTRARS="Doe, Jane"`, flag: "http-registrars", want: `["Doe, Jane"]`},
		{line: "eds", env: "JOIN=10.0.0.5,\n 10.0.0.6\r\n", flag: "join", want: "[10.0.0.5,10.0.0.6]"},
		{line: "eds", env: "ALLOW_CIDR=10.0.0.0/8, 10.1.2.3", flag: "allow-cidr", want: "[10.0.0.0/8 10.1.2.3/32]"},
		{line: "upstream", env: "TAG=version=1, stage = test", flag: "tag", want: "[stage=test,version=1]"},
		{line: "upstream|--tag|note=fast, cheap", flag: "tag", want: `["note=fast, cheap"]`},
		{line: "upstream|--tag|screen=15\"|--tag|a=b", flag: "tag", want: `[a=b,"screen=15"""]`},

		// Quotes that are left.
		{line: "upstream", env: `SERVICE="shop"`, flag: "service", want: "shop", warns: "ROLLCALL_SERVICE: quotes around the value were removed: leave them out"},
		{line: "upstream", env: "SERVICE='shop'", flag: "service", want: "shop", warns: "quotes"},
		{line: `upstream|--service="shop"`, flag: "service", want: "shop", warns: "--service: quotes around the value"},
		{line: "upstream", env: `PORT="8082"`, flag: "port", want: "8082", warns: "quotes"},
		{line: "upstream", env: `JOIN="10.0.0.5,10.0.0.6"`, flag: "join", want: "[10.0.0.5,10.0.0.6]", warns: "quotes"},
		{line: `upstream|--join="10.0.0.5,10.0.0.6"`, flag: "join", want: "[10.0.0.5,10.0.0.6]"},
		{line: "upstream", env: `PORT=""`, flag: "port", want: "8081"},
		{line: "upstream", env: "PORT=8082\r", flag: "port", want: "8082"},
		{line: "upstream", env: `FLEET="prod"`, flag: "fleet", want: `"prod"`, warns: "ROLLCALL_FLEET: the name of the fleet has quotes or space around it: leave them out, on all members at the same time"},
		{line: `drain|a|b|--reason="no disk"`, flag: "reason", want: `"no disk"`},
		{line: "drain|a|b", env: `IF_MATCH="0a"`, flag: "if-match", want: `"0a"`},

		// Tags of a file stay as they are written there; one text is read as on the command line.
		{line: "upstream", config: "tag: {screen: 15\", note: 'he said \"no\"', rule: 'a=b,c=d', padded: ' x '}", flag: "tag",
			want: `["note=he said ""no""","padded= x ","rule=a=b,c=d","screen=15"""]`},
		{line: "upstream", config: "tag: a=b,c=d", flag: "tag", want: "[a=b,c=d]"},
		{line: "upstream", config: "tag: [a=b, c=d]", flag: "tag", want: "[a=b,c=d]"},

		// Durations and sizes.
		{line: "eds|--forget|1d12h", flag: "forget", want: "36h0m0s"},
		{line: "eds", env: "GUARD_HOLD=10 m", flag: "guard-hold", want: "10m0s"},
		{line: "eds|--max-request-bytes|64MiB", flag: "max-request-bytes", want: "67108864"},
		{line: "eds|--xds-max-name-bytes|512 KiB", flag: "xds-max-name-bytes", want: "524288"},
	} {
		t.Run(strings.Join([]string{tt.line, tt.env, tt.config}, " "), func(t *testing.T) {
			if name, value, ok := strings.Cut(tt.env, "="); ok {
				t.Setenv("ROLLCALL_"+name, value)
			}
			args := strings.Split(tt.line, "|")
			if tt.config != "" {
				args = append(args, "--config", filepath.Join(t.TempDir(), "config.yaml"))
				if err := os.WriteFile(args[len(args)-1], []byte(tt.config), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			tt.holds(t, args)
		})
	}
}

func (tt inputCase) holds(t *testing.T, args []string) {
	t.Helper()
	c, err := cli.Parse(newRoot(), args)
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Flags().Lookup(tt.flag).Value.String(); got != tt.want {
		t.Errorf("--%s is %s, want %s", tt.flag, got, tt.want)
	}
	if c.Flags().Lookup("check") == nil {
		return
	}
	var usage cli.UsageError
	_, err = cli.Parse(newRoot(), append(args, "--check"))
	if (err != nil) != (tt.warns != "") || (err != nil && (!errors.As(err, &usage) || !strings.Contains(err.Error(), tt.warns))) {
		t.Errorf("--check says %v, want %q", err, tt.warns)
	}
}

func TestTildeIsTheHomeFolder(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_STATE_HOME", "")
	t.Chdir(t.TempDir())
	for _, tt := range []inputCase{
		{line: "eds|--data-dir=~/rollcall", flag: "data-dir", want: home + "/rollcall"},
		{line: "eds", env: `DATA_DIR=""`, flag: "data-dir", want: home + "/.local/state/rollcall"},
		{line: "eds", env: "DATA_DIR=~/rollcall", flag: "data-dir", want: home + "/rollcall"},
		{line: "eds", env: `DATA_DIR="~"`, flag: "data-dir", want: home, warns: "quotes"},
		{line: "eds", config: "data-dir: ~/rollcall", flag: "data-dir", want: home + "/rollcall"},
		{line: "eds|--http-tokens=~/tokens", flag: "http-tokens", want: home + "/tokens"},
		{line: "certs|init|--dir=~/certs", flag: "dir", want: home + "/certs"},
		{line: "apply|--file=~/fleet.yaml", flag: "file", want: home + "/fleet.yaml"},
		{line: "envoy|run|--envoy=~/envoy", flag: "envoy", want: home + "/envoy"},
		{line: "agent|--containers=~/docker.sock", flag: "containers", want: home + "/docker.sock"},
		{line: "agent", env: "SERVICE_KEY=~/a.key, b.key", flag: "service-key", want: "[" + home + "/a.key,b.key]"},
		{line: "agent", config: "service-key: [~/a.key, b.key]", flag: "service-key", want: "[" + home + "/a.key,b.key]"},
		{line: "eds", config: "data-dir: $HOME/rollcall", flag: "data-dir", want: "$HOME/rollcall", warns: "variables in a path are not expanded"},
		{line: "eds", env: "DATA_DIR=${STATE}/rollcall", flag: "data-dir", want: "${STATE}/rollcall", warns: "or use ~ for the home directory"},
		{line: "eds|--data-dir=~other", flag: "data-dir", want: "~other"},
	} {
		t.Run(tt.line+tt.env+tt.config, func(t *testing.T) {
			args := strings.Split(tt.line, "|")
			if name, value, ok := strings.Cut(tt.env, "="); ok {
				t.Setenv("ROLLCALL_"+name, value)
			}
			if tt.config != "" {
				if err := os.WriteFile(filepath.Join(home, "config.yaml"), []byte(tt.config), 0o600); err != nil {
					t.Fatal(err)
				}
				args = append(args, "--config=~/config.yaml")
			}
			tt.holds(t, args)
		})
	}
}

func TestAProgramInTheHomeFolderIsFound(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	if err := os.WriteFile(filepath.Join(home, "app"), []byte("#!/bin/sh\n"), 0o700); err != nil { // #nosec G306 -- a program
		t.Fatal(err)
	}
	if _, err := invoke(t, "run", "--check", "--service", "s", "--port", "1", "--program=~/app"); err != nil {
		t.Error(err)
	}
}

// Earlier versions took ~ and quotes for parts of a folder's name.
func TestADatabaseOfAnEarlierStartIsFoundAgain(t *testing.T) {
	home, work := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(work)
	for typed, meant := range map[string]string{"~/rollcall": home + "/rollcall", `"/srv/rollcall"`: "/srv/rollcall"} {
		if err := os.MkdirAll(typed, 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("ROLLCALL_DATA_DIR", typed)
		none := inputCase{flag: "data-dir", want: meant}
		if typed[0] == '"' {
			none.warns = "--data-dir: quotes"
		}
		none.holds(t, []string{"eds"})
		if err := os.WriteFile(filepath.Join(typed, "rollcall.db"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		kept := inputCase{flag: "data-dir", want: typed, warns: "stop this process, then mv '" + work + "/" + typed + "' '" + meant + "'"}
		kept.holds(t, []string{"eds"})
	}
}

// Each flag of each command is given what it cannot take.
func TestNoFlagAnswersInGosOwnWords(t *testing.T) {
	for _, c := range allCommands(newRoot()) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			for _, value := range []string{"much", "10 apples", `a"b`, "99999999999999999999", "-"} {
				err := c.ParseFlags([]string{"--" + f.Name + "=" + value})
				if err == nil {
					continue
				}
				said := cli.FlagError(c, err).Error()
				for _, word := range []string{"strconv", "time:", "parse", "parsing", "syntax", "netip", "invalid argument", "slog", "bare"} {
					if strings.Contains(said, word) {
						t.Errorf("%s --%s=%s: %s", c.CommandPath(), f.Name, value, said)
					}
				}
				if !strings.Contains(said, "want ") {
					t.Errorf("%s --%s=%s does not say what it wants: %s", c.CommandPath(), f.Name, value, said)
				}
			}
		})
	}
}
