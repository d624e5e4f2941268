package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// FileKind says what a file contains, which determines the permissions that it should have.
type FileKind string

// These are the kinds of files.
const (
	Secret      FileKind = "secret" // No other user should be able to read it.
	Certificate FileKind = "certificate"
	NonSecret   FileKind = "plain" // Anyone may read it, but only trusted users should be able to write it.
)

// File is a file that a flag refers to.
type File struct {
	Flag, Path string
	Kind       FileKind
}

// FileReferrer is a flag value for a file that refers to other files, whose permissions also need checking.
type FileReferrer interface {
	pflag.Value
	ReferencedFiles() []File
}

// FileVar, FilesVar, DirVar and AllowMissingFiles mark their flags with these annotations.
const (
	fileAnnotation         = "rollcall-file"
	dirAnnotation          = "rollcall-folder"
	mayBeMissingAnnotation = "rollcall-may-be-missing"
)

// FileVar adds a flag that takes the path of a file. It is empty by default.
func FileVar(flags *pflag.FlagSet, v *string, name, usage string, kind FileKind) {
	flags.StringVar(v, name, "", usage)
	MarkPathFlag(flags, name)
	// This cannot fail, because the flag exists.
	_ = flags.SetAnnotation(name, fileAnnotation, []string{string(kind)})
}

// FilesVar adds a flag that takes the paths of several files of the same kind.
func FilesVar(flags *pflag.FlagSet, v *[]string, name, usage string, kind FileKind) {
	flags.StringSliceVar(v, name, nil, usage)
	// This cannot fail, because the flag exists.
	_ = flags.SetAnnotation(name, fileAnnotation, []string{string(kind)})
}

// DirVar adds a flag that takes the path of a directory. secret is the name of a secret file that the command creates
// in it.
func DirVar(flags *pflag.FlagSet, v *string, name, def, usage, secret string) {
	flags.StringVar(v, name, def, usage)
	markPathFlag(flags, name, secret)
	_ = flags.SetAnnotation(name, dirAnnotation, []string{secret})
}

// AllowMissingFiles makes CheckFiles skip the files of a flag that it cannot find. It is for files that serving does not
// depend on, which the command must report by itself.
func AllowMissingFiles(flags *pflag.FlagSet, name string) {
	_ = flags.SetAnnotation(name, mayBeMissingAnnotation, []string{"true"}) // The caller has added the flag.
}

func (f File) mayBeMissing(flags *pflag.FlagSet) bool {
	return flags.Lookup(strings.TrimPrefix(f.Flag, "--")).Annotations[mayBeMissingAnnotation] != nil
}

// Files returns the files that the flags refer to, directly or through another file. It includes each file's directory,
// because a user who can write to it can replace the file. The directory of a DirVar flag and its secret file are
// included only if they exist.
func Files(flags *pflag.FlagSet) (files []File) {
	flags.VisitAll(func(f *pflag.Flag) {
		if kind := f.Annotations[fileAnnotation]; len(kind) == 1 {
			for _, path := range flagPaths(f.Value) {
				files = appendWithDir(files, File{"--" + f.Name, path, FileKind(kind[0])})
			}
		}
		if referrer, ok := f.Value.(FileReferrer); ok {
			for _, file := range referrer.ReferencedFiles() {
				files = appendWithDir(files, file)
			}
		}
	})
	flags.VisitAll(func(f *pflag.Flag) {
		secret := f.Annotations[dirAnnotation]
		if len(secret) != 1 {
			return
		}
		dir := f.Value.String()
		for _, file := range []File{
			{"--" + f.Name, dir, NonSecret},
			{"--" + f.Name, filepath.Join(dir, secret[0]), Secret},
		} {
			if _, err := os.Stat(file.Path); err == nil {
				files = append(files, file)
			}
		}
	})
	return files
}

// flagPaths returns the paths in a flag's value.
func flagPaths(v pflag.Value) []string {
	if slice, ok := v.(pflag.SliceValue); ok {
		return slice.GetSlice()
	}
	if v.String() == "" {
		return nil
	}
	return []string{v.String()}
}

// appendWithDir appends file to files, followed by its directory unless that is already there.
func appendWithDir(files []File, file File) []File {
	files = append(files, file)
	if dir := filepath.Dir(file.Path); !slices.ContainsFunc(files, func(f File) bool { return f.Path == dir }) {
		files = append(files, File{file.Flag, dir, NonSecret})
	}
	return files
}

// StrictVar adds --strict-files, which makes CheckFiles treat unsafe permissions as errors.
func StrictVar(flags *pflag.FlagSet, strict *bool) {
	flags.BoolVar(strict, "strict-files", false, "refuse to start if a file is world-writable or a secret is "+
		"world-readable")
}

// CheckFiles returns an error if a file that the flags refer to does not exist. It warns about world-writable files and
// world-readable secrets, or returns them as errors if strict is set.
func CheckFiles(warn func(message string, _ ...any), strict bool, flags *pflag.FlagSet) error {
	var problems []error
	for _, f := range Files(flags) {
		info, err := os.Stat(f.Path)
		if err != nil && f.mayBeMissing(flags) {
			continue
		}
		if err != nil {
			return Usage(fmt.Errorf("%s: %w", f.Flag, err))
		}
		message := permissionProblem(f, info.Mode())
		switch {
		case message == "":
		case strict:
			problems = append(problems, errors.New(message))
		default:
			warn(message)
		}
	}
	if len(problems) > 0 {
		return Usage(errors.Join(problems...))
	}
	return nil
}

// Access describes what users other than a file's owner can do with it.
type Access struct{ Write, Read bool }

// UnsafeAccess returns the permissions that the file's group and all other users have but should not: writing to the
// file, or reading a secret. Write access to a directory with the sticky bit is safe, because users can then change
// only their own files.
func (f File) UnsafeAccess(mode fs.FileMode) (group, everyone Access) {
	isModifiable := mode&fs.ModeSticky == 0 && (mode.IsRegular() || mode.IsDir())
	access := func(bits fs.FileMode) Access {
		return Access{
			Write: bits&0o2 != 0 && isModifiable,
			Read:  bits&0o4 != 0 && mode.IsRegular() && f.Kind == Secret,
		}
	}
	return access(mode.Perm() >> 3), access(mode.Perm())
}

// permissionProblem describes what is wrong with a file's mode, or returns "" if nothing is.
func permissionProblem(f File, mode fs.FileMode) string {
	switch _, everyone := f.UnsafeAccess(mode); {
	case f.Kind == Secret && (everyone.Read || everyone.Write):
		return fmt.Sprintf("every user of this machine has access to %s %s, a secret: chmod 600 %[2]s", f.Flag, f.Path)
	case everyone.Write:
		return fmt.Sprintf("every user of this machine can write to %s %s: chmod o-w %[2]s", f.Flag, f.Path)
	}
	return ""
}
