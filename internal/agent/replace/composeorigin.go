package replace

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// This file checks that a run uses the project and the files with which the old containers were started. Flags such as
// -f and -p leave no trace but the containers' labels.

// The variables that take the place of Compose's flags -f, --env-file and -p.
const (
	filesVariable    = "COMPOSE_FILE"
	envFilesVariable = "COMPOSE_ENV_FILES"
	projectVariable  = "COMPOSE_PROJECT_NAME"
)

// The labels in which Compose records how it was run. The lists are separated by commas.
const (
	dirLabel      = "com.docker.compose.project.working_dir"
	filesLabel    = "com.docker.compose.project.config_files"
	envFilesLabel = "com.docker.compose.project.environment_file"
)

// Without COMPOSE_FILE, Compose uses the first main file and the first override file that exist. No command of Compose
// prints that choice.
var (
	mainFileNames     = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	overrideFileNames = []string{
		"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml",
	}
)

// composeSelection describes what Compose would use in this run. All paths are absolute.
type composeSelection struct {
	workDir string
	dir     string   // The project's directory.
	files   []string // The files that Compose finds by itself. Empty if COMPOSE_FILE is set.
	// chosen has the variables that the user has set, in the environment or in an environment file.
	chosen map[string]string
}

func readComposeSelection() (s composeSelection, err error) {
	s.workDir, err = os.Getwd()
	if err != nil {
		return s, fmt.Errorf("find the current directory: %w", err)
	}
	s.dir, s.files = findDefaultFiles(s.workDir)
	s.chosen = make(map[string]string)
	envFiles := []string{filepath.Join(s.dir, ".env"), filepath.Join(s.workDir, ".env")}
	if list := os.Getenv(envFilesVariable); list != "" {
		envFiles = strings.Split(list, ",")
		s.chosen[envFilesVariable] = list
	}
	for _, name := range []string{filesVariable, projectVariable} {
		if value := cmp.Or(os.Getenv(name), lookUpInEnvFiles(envFiles, name)); value != "" {
			s.chosen[name] = value
		}
	}
	if list := s.chosen[filesVariable]; list != "" {
		first, _, _ := strings.Cut(list, pathSeparator())
		s.dir = filepath.Dir(resolve(s.workDir, first))
		s.files = nil
	}
	return s, nil
}

func pathSeparator() string { return cmp.Or(os.Getenv("COMPOSE_PATH_SEPARATOR"), ":") }

// findDefaultFiles returns the nearest directory that has a main file, and the files that Compose uses there.
func findDefaultFiles(workDir string) (dir string, files []string) {
	for dir = workDir; ; dir = filepath.Dir(dir) {
		if main := firstExisting(dir, mainFileNames); main != nil {
			return dir, append(main, firstExisting(dir, overrideFileNames)...)
		}
		if dir == filepath.Dir(dir) {
			return workDir, nil
		}
	}
}

// firstExisting returns a list with the path of the first file that exists in dir, or nil.
func firstExisting(dir string, names []string) []string {
	for _, name := range names {
		if path := filepath.Join(dir, name); exists(path) {
			return []string{path}
		}
	}
	return nil
}

// lookUpInEnvFiles returns the last value that the files assign to a variable, without expanding it.
func lookUpInEnvFiles(paths []string, name string) (value string) {
	assignment := regexp.MustCompile(`(?m)^[\x{FEFF} \t]*(?:export[ \t]+)?` + name + `[ \t]*[=:](.*)$`)
	for _, path := range paths {
		text, _ := os.ReadFile(path) // #nosec G304 G703 -- It is the user's file, and Compose reports it if it is missing.
		for _, match := range assignment.FindAllStringSubmatch(string(text), -1) {
			withoutComment, _, _ := strings.Cut(match[1], " #")
			value, _ = userinput.Unquote(strings.TrimSpace(withoutComment))
		}
	}
	return value
}

// checkOrigin returns an error if this run would leave out a file with which an old container was started, or would
// start the service a second time in another project. A variable that is set is the user's choice, and is not checked.
//
// Only two kinds of old containers are checked: those of this run's project, and neighbors. A neighbor belongs to
// another project, which the user probably means. For example, it was started in this directory with -p prod, and this
// run lacks COMPOSE_PROJECT_NAME=prod.
//
// project is empty if Compose could not read the files. rerun is the command line that the error repeats.
func (s composeSelection) checkOrigin(project string, old []containers.Info, rerun string) (warnings []string, err error) {
	isOwn := func(c containers.Info) bool {
		return project != "" && c.Labels[containers.ComposeProjectLabel] == project
	}
	// A user who chooses the files of a project that already has containers has chosen that project.
	hasOwn := slices.ContainsFunc(old, isOwn)
	hasChosenProject := s.chosen[projectVariable] != "" || (s.chosen[filesVariable] != "" && hasOwn)
	for _, c := range old {
		other := c.Labels[containers.ComposeProjectLabel]
		// If each release has a new directory, a forgotten -p starts a project that is named after that directory.
		hasExplicitName := other != "" && !isNamedAfter(other, c.Labels[dirLabel])
		hasLostName := !hasOwn && isNamedAfter(project, s.dir) && hasExplicitName
		isMeant := s.isProjectDir(c.Labels[dirLabel]) || hasLostName
		isNeighbor := !isOwn(c) && !hasChosenProject && isMeant
		if !isOwn(c) && !isNeighbor {
			continue
		}
		m := s.compareFiles(c)
		if isNeighbor {
			m.variables[projectVariable] = other
			if project != "" {
				m.reasons = append(m.reasons, fmt.Sprintf("in the project %s, but this run would use %s", other, project))
			}
		}
		if len(m.reasons) > 0 {
			advice := "run"
			if len(m.gone) > 0 {
				advice = "restore " + s.join(m.gone, " and ") + " first, or to do without, run"
			}
			return nil, fmt.Errorf("%s was started %s; %s: %s%s",
				c.Name, strings.Join(m.reasons, ", and "), advice, s.prefix(m.variables), rerun)
		}
		warnings = append(warnings, s.warnOfAddedFiles(c)...)
	}
	return slices.Compact(warnings), nil
}

// originMismatch says how this run differs from the one that started a container.
type originMismatch struct {
	reasons   []string          // Each continues the sentence "The container was started".
	variables map[string]string // The settings that remove the differences.
	gone      []string          // The files that no longer exist, and that the variables therefore omit.
}

func (s composeSelection) compareFiles(c containers.Info) originMismatch {
	m := originMismatch{variables: make(map[string]string)}
	files := s.startedWith(c, filesLabel)
	if leftOut := s.leftOutFiles(files); len(leftOut) > 0 {
		m.reasons = append(m.reasons, "with "+s.join(leftOut, " and ")+", which this run would leave out")
		m.gone = filterByExistence(files, false)
		usable := filterByExistence(files, true)
		if len(usable) == 0 {
			usable = s.files
		}
		m.variables[filesVariable] = s.join(usable, pathSeparator())
	}
	envFiles := s.startedWith(c, envFilesLabel)
	if leftOut := s.leftOutEnvFiles(envFiles); len(leftOut) > 0 {
		m.reasons = append(m.reasons, "with the environment file "+s.join(leftOut, " and ")+", which this run would leave out")
		m.gone = append(m.gone, filterByExistence(envFiles, false)...)
		m.variables[envFilesVariable] = cmp.Or(s.join(filterByExistence(envFiles, true), ","), os.DevNull)
	}
	return m
}

// notInProjectName matches what Compose drops from a directory's name to make it a project's name.
var notInProjectName = regexp.MustCompile(`[^a-z0-9_-]`)

// isNamedAfter reports whether a project has the name that Compose gives by default to the project in dir.
func isNamedAfter(project, dir string) bool {
	name := notInProjectName.ReplaceAllString(strings.ToLower(filepath.Base(dir)), "")
	return project == strings.TrimLeft(name, "_-")
}

// isProjectDir reports whether a container that was started in dir was started from this run's directory.
func (s composeSelection) isProjectDir(dir string) bool {
	// Without a file of its own, the current directory is where someone ran docker compose -f deploy/compose.yaml.
	hasNoProject := len(s.files) == 0 && s.chosen[filesVariable] == ""
	return isSameFile(dir, s.dir) || (hasNoProject && isInside(s.workDir, dir))
}

// startedWith returns the files in a label of c. The paths in the container's project directory are moved to that of
// this run, because each release may be deployed from a new directory.
func (s composeSelection) startedWith(c containers.Info, label string) (paths []string) {
	oldDir := c.Labels[dirLabel]
	// A directory inside this project is not an earlier release, but the place of a file that was given with -f.
	isEarlierRelease := !isInside(s.dir, oldDir)
	for path := range strings.SplitSeq(c.Labels[label], ",") {
		if path == "" {
			continue
		}
		path = resolve(oldDir, path)
		if relative, err := filepath.Rel(oldDir, path); err == nil && filepath.IsLocal(relative) && isEarlierRelease {
			path = filepath.Join(s.dir, relative)
		}
		paths = append(paths, path)
	}
	return paths
}

func (s composeSelection) leftOutFiles(startedWith []string) []string {
	if s.chosen[filesVariable] != "" {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(startedWith), func(old string) bool {
		return slices.ContainsFunc(s.files, func(used string) bool { return isSuccessor(used, old) })
	})
}

func (s composeSelection) leftOutEnvFiles(startedWith []string) []string {
	if s.chosen[envFilesVariable] != "" {
		return nil
	}
	defaultFile := filepath.Join(s.dir, ".env")
	return slices.DeleteFunc(slices.Clone(startedWith), func(old string) bool {
		return old == defaultFile || isSameFile(old, defaultFile)
	})
}

// warnOfAddedFiles points out an override file that Compose finds by itself and that c was started without. It may be
// new, or it may hold settings for development that were left out with -f.
func (s composeSelection) warnOfAddedFiles(c containers.Info) (warnings []string) {
	startedWith := s.startedWith(c, filesLabel)
	if len(startedWith) == 0 {
		return nil
	}
	for _, used := range s.files {
		if !slices.ContainsFunc(startedWith, func(old string) bool { return isSuccessor(used, old) }) {
			warnings = append(warnings, fmt.Sprintf("warning: this run adds %s, which the old containers were started "+
				"without; to leave it out, press Ctrl-C and set %s", s.join([]string{used}, ""), filesVariable))
		}
	}
	return warnings
}

// isSuccessor reports whether the default file used is the file old, or has taken its place after a rename, such as
// that of docker-compose.yml to compose.yaml.
func isSuccessor(used, old string) bool {
	if exists(old) {
		return isSameFile(used, old)
	}
	isMain := slices.Contains(mainFileNames, filepath.Base(used))
	names := overrideFileNames
	if isMain {
		names = mainFileNames
	}
	return filepath.Dir(used) == filepath.Dir(old) && slices.Contains(names, filepath.Base(old))
}

// prefix returns the assignments that go in front of a suggested command. They are the needed variables, and those that
// the user has set for this run.
func (s composeSelection) prefix(needed map[string]string) string {
	variables := make(map[string]string)
	for name := range s.chosen {
		variables[name] = os.Getenv(name)
	}
	maps.Copy(variables, needed)
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if variables[name] != "" {
			text.WriteString(name + "=" + shellword.Quote(variables[name]) + " ")
		}
	}
	return text.String()
}

// join joins paths, which it shortens if they are in the current directory.
func (s composeSelection) join(paths []string, separator string) string {
	short := slices.Clone(paths)
	for i, path := range paths {
		if isInside(s.workDir, path) {
			short[i], _ = filepath.Rel(s.workDir, path) // isInside has shown that this succeeds.
		}
	}
	return strings.Join(short, separator)
}
