package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/sys/atomicfile"
)

func newBackup() *cobra.Command {
	var dataDir string
	c := &cobra.Command{
		Use:   "backup FILE",
		Short: cli.EDSCommands["backup"],
		Long: `Writes one consistent archive with the server's database, the fleet's CA and the gossip
keys. The server can keep running. Run the command on the server's machine, as a user who
can read its --data-dir.

Anyone with the archive controls the fleet, so the file gets mode 0600. An earlier backup
with the same name is replaced.`,
		Example: "  rollcall backup fleet.tar.gz\n  rollcall backup --data-dir /var/lib/rollcall fleet.tar.gz",
		Args:    cli.NArgs(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			file := args[0]
			if err := errors.Join(requireKnownDataDir(c), checkBackupTarget(file)); err != nil {
				return cli.Usage(err)
			}
			var archive bytes.Buffer
			switch err := eds.Backup(c.Context(), &archive, dataDir); {
			case errors.Is(err, fs.ErrNotExist):
				return fmt.Errorf("%w: run this on an EDS server's machine, with the server's --data-dir", err)
			case errors.Is(err, fs.ErrPermission):
				return fmt.Errorf("%w: run this as root or as the EDS server's user", err)
			case err != nil:
				return err
			}
			if err := atomicfile.Write(file, archive.Bytes(), nil); err != nil {
				return fmt.Errorf("write the backup: %w", err)
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "Wrote a backup of %s to %s. Keep it secret.\n", dataDir, file)
			return err
		},
	}
	addDataDirFlag(c, &dataDir)
	return c
}

// checkBackupTarget returns an error if writing a backup to path would destroy a file that is not an earlier backup.
func checkBackupTarget(path string) error {
	if path == "-" {
		return errors.New("a backup cannot be written to standard output: specify a file")
	}
	info, err := os.Lstat(path)
	isEmptyFile := err == nil && info.Mode().IsRegular() && info.Size() == 0
	if err != nil || isEmptyFile {
		return nil // If the path is inaccessible, writing the file reports that.
	}
	if info.Mode().IsRegular() {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		if eds.IsBackup(file) {
			return nil
		}
	}
	return fmt.Errorf("%s exists and is not an earlier backup: specify another file", path)
}

func newRestore() *cobra.Command {
	var dataDir string
	c := &cobra.Command{
		Use:   "restore FILE",
		Short: cli.EDSCommands["restore"],
		Long: `Replaces the contents of --data-dir with an archive from rollcall backup. Stop the EDS
server first. The replaced files are kept in a subdirectory.

The fleet gets a new gossip key, which machines fetch by themselves. The revocations in
the replaced database are kept. Others that were made after the backup are lost, so
operators' machines cannot make changes until you have repeated them and run
"rollcall dismiss restored" on an EDS server's machine.

Restore only if no EDS server of the fleet is left. Otherwise, invite a replacement from
a server that still runs, which loses nothing.`,
		Example: "  rollcall restore fleet.tar.gz\n  rollcall restore --data-dir /var/lib/rollcall fleet.tar.gz",
		Args:    cli.NArgs(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := requireKnownDataDir(c); err != nil {
				return cli.Usage(err)
			}
			archive, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer archive.Close()
			authority, err := cli.MachineDir(c).Authority()
			if err != nil {
				return fmt.Errorf("%w: run this as root or as the EDS server's user", err)
			}
			// Another running server would adopt the new gossip key that a restore creates, and would lose all of its
			// members until their machines had renewed their keys.
			if other := cli.MachineDir(c).OtherRunningServer(c.Context()); other != "" {
				return fmt.Errorf("the EDS server at %s is running and has the fleet's current data, so do not restore: "+
					"start this server with an empty --data-dir to copy that data; to restore despite the "+
					"running server, stop it first", other)
			}
			restored, err := eds.Restore(archive, dataDir, authority)
			if err != nil {
				return err
			}
			_, err = io.WriteString(c.OutOrStdout(), describeRestore(restored, dataDir))
			return err
		},
	}
	addDataDirFlag(c, &dataDir)
	return c
}

func describeRestore(r eds.Restored, dataDir string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Restored the backup of %s to %s.\n", r.MadeAt.Local().Format(time.DateTime), dataDir)
	if r.MovedTo != "" {
		fmt.Fprintf(&b, "The files that were there are now in %s.\n", r.MovedTo)
	}
	switch {
	case r.HasCA && r.HasKeys:
		b.WriteString("The fleet has a new gossip key, which machines fetch by themselves.\n")
	case r.HasCA:
		b.WriteString("This server had its own --gossip-key-file. Put a new key in that file, because machines will " +
			"adopt whatever it contains.\n")
	}
	// The archive cannot show which logins came later, and a route from a label would publish such a service.
	b.WriteString("Any login that was set after the backup is lost. Stop such a service until you have set its login again.\n")
	if r.UnconfirmedPins != "" {
		fmt.Fprintf(&b, "These services are pinned to the copy that had their data at the time of the backup: %s.\n"+
			"You may have moved one since, so each gets no connections until you pin the copy that has its data now:\n"+
			"rollcall pin SERVICE ENDPOINT\n",
			r.UnconfirmedPins)
	}
	if r.HasCA {
		b.WriteString("Next: start the EDS server. On this machine, repeat any revocations that `rollcall machines` does not " +
			"show,\nand run `rollcall dismiss restored`. Until then, operators' machines cannot make changes.\n")
	} else {
		b.WriteString("Next: start the EDS server with the same keys and certificates as before.\n")
	}
	return b.String()
}

func addDataDirFlag(c *cobra.Command, dataDir *string) {
	cli.DirVar(c.Flags(), dataDir, "data-dir", defaultDataDir(), "the EDS server's data directory", database.File)
}

// packagedConfig is the configuration file of the systemd unit rollcall-eds.
const packagedConfig = "/etc/rollcall/eds.yaml"

// requireKnownDataDir returns an error if --data-dir is missing on a machine with the OS package. The packaged server
// does not use the default directory, so a backup or restore of that directory would silently miss the fleet.
func requireKnownDataDir(c *cobra.Command) error {
	if _, err := os.Stat(packagedConfig); err != nil || c.Flags().Changed("data-dir") {
		return nil
	}
	return fmt.Errorf("specify --data-dir: the packaged EDS server uses the directory in %s, normally /var/lib/rollcall, "+
		"and a server that you start by hand uses %s", packagedConfig, defaultDataDir())
}
