package replace

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// The run takes place in the directory "new". "~" stands for the parent of that directory.
func TestRunMustUseWhatTheOldContainersWereStartedWith(t *testing.T) {
	for name, tt := range map[string]struct {
		existing               string // Files in addition to new/compose.yaml, separated by spaces.
		runProject             string // The default is "site".
		dotEnv, variable       string
		project, dir           string // The old container's labels. The defaults are this run's.
		files, envFiles        string
		wantError, wantWarning string
	}{
		"same file":        {files: "~/new/compose.yaml"},
		"no labels":        {},
		"earlier release":  {dir: "~/old", files: "~/old/compose.yaml", envFiles: "~/old/.env"},
		"renamed file":     {files: "~/new/docker-compose.yml"},
		"default override": {existing: "new/compose.override.yaml", files: "~/new/compose.yaml,~/new/compose.override.yaml"},
		"added override":   {existing: "new/compose.override.yaml", files: "~/new/compose.yaml", wantWarning: "adds compose.override.yaml"},
		"second file of an earlier release": {
			existing: "new/prod.yaml", dir: "~/old", files: "~/old/compose.yaml,~/old/prod.yaml",
			wantError: "run: COMPOSE_FILE=compose.yaml:prod.yaml RERUN",
		},
		"second file elsewhere": {
			existing: "etc/a$b.yaml", files: "~/new/compose.yaml,~/etc/a$b.yaml",
			wantError: "run: COMPOSE_FILE='compose.yaml:~/etc/a$b.yaml' RERUN",
		},
		"second file is gone": {
			files:     "~/new/compose.yaml,~/new/prod.yaml",
			wantError: "restore prod.yaml first, or to do without, run: COMPOSE_FILE=compose.yaml RERUN",
		},
		"other default name that still exists": {
			existing: "new/docker-compose.yml", files: "~/new/docker-compose.yml", wantError: "COMPOSE_FILE=docker-compose.yml ",
		},
		"file in a subdirectory": {
			existing: "new/deploy/compose.yaml", dir: "~/new/deploy", files: "~/new/deploy/compose.yaml",
			wantError: "COMPOSE_FILE=deploy/compose.yaml ",
		},
		"files chosen":         {variable: "COMPOSE_FILE=compose.yaml", files: "~/new/compose.yaml,~/new/prod.yaml"},
		"files chosen in .env": {dotEnv: "\uFEFFexport COMPOSE_FILE=\"compose.yaml\"\r\n", files: "~/new/prod.yaml"},
		"choice commented out": {dotEnv: "# COMPOSE_FILE=compose.yaml\n", files: "~/new/prod.yaml", wantError: "prod.yaml"},
		"environment file": {
			existing: "new/prod.env", envFiles: "~/new/prod.env", wantError: "run: COMPOSE_ENV_FILES=prod.env RERUN",
		},
		"environment file chosen": {variable: "COMPOSE_ENV_FILES=other.env", envFiles: "~/new/prod.env"},
		"other project here": {
			variable: "COMPOSE_FILE=compose.yaml", project: "prod",
			wantError: "run: COMPOSE_FILE=compose.yaml COMPOSE_PROJECT_NAME=prod RERUN",
		},
		"other project elsewhere":          {project: "prod", dir: "~/old", files: "~/old/prod.yaml"},
		"name forgotten in a new release":  {runProject: "new", project: "prod", dir: "~/old", wantError: "COMPOSE_PROJECT_NAME=prod "},
		"projects named after directories": {runProject: "new", project: "old1", dir: "~/Old.1"},
		"project chosen":                   {variable: "COMPOSE_PROJECT_NAME=site", project: "prod"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			expand := strings.NewReplacer("~", root).Replace
			for file := range strings.FieldsSeq("new/compose.yaml new/.env " + tt.existing) {
				path := filepath.Join(root, file)
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(tt.dotEnv), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			t.Chdir(expand("~/new"))
			for _, variable := range []string{filesVariable, envFilesVariable, projectVariable} {
				t.Setenv(variable, "")
			}
			if variable, value, isSet := strings.Cut(tt.variable, "="); isSet {
				t.Setenv(variable, value)
			}
			old := containers.Info{Name: "shop-1", Labels: map[string]string{
				containers.ComposeProjectLabel: cmp.Or(tt.project, "site"),
				dirLabel:                       expand(cmp.Or(tt.dir, "~/new")),
				filesLabel:                     expand(tt.files),
				envFilesLabel:                  expand(tt.envFiles),
			}}
			selection, err := readComposeSelection()
			if err != nil {
				t.Fatal(err)
			}
			warnings, err := selection.checkOrigin(cmp.Or(tt.runProject, "site"), []containers.Info{old}, "RERUN")
			assertText(t, "error", errorText(err), expand(tt.wantError))
			assertText(t, "warning", strings.Join(warnings, "\n"), tt.wantWarning)
		})
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// assertText checks that got contains want, and is empty if want is.
func assertText(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || (got == "") != (want == "") {
		t.Errorf("the %s is %q, want %q", what, got, want)
	}
}
