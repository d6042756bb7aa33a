package archive

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/wal"
)

// copyReplica creates a replica's data from the newest backup. It fails if the replica could not follow the leader from
// that backup, and Patroni then clones the leader.
func (a *archiver) copyReplica(args []string) error {
	const option = "--connstring="
	i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, option) && arg != option })
	if i < 0 {
		return errors.New("there is no leader to compare the backup with")
	}
	leader, err := checkedOutput("psql", "-XAtw", "-d", args[i][len(option):]+" replication=yes", "-c", "IDENTIFY_SYSTEM")
	if err != nil {
		return err
	}
	text, err := checkedOutput("pgbackrest", "info", "--stanza="+a.Stanza, "--output=json", "--io-timeout=10")
	if err != nil {
		return err
	}
	var stanzas []stanzaInfo
	if err := json.Unmarshal(text, &stanzas); err != nil {
		return fmt.Errorf("pgbackrest info: %w", err)
	}
	if len(stanzas) == 0 || len(stanzas[0].Backup) == 0 {
		return errors.New("there is no backup yet")
	}
	if err := stanzas[0].refuseNewest(string(leader)); err != nil {
		return err
	}
	newest := stanzas[0].Backup[len(stanzas[0].Backup)-1]
	argv := []string{"pgbackrest", "restore", "--stanza=" + a.Stanza, fmt.Sprint("--repo=", newest.Database.Repository),
		"--set=" + newest.Label, "--type=standby", "--delta"}
	if a.WAL != "" {
		argv = append(argv, "--link-map=pg_wal="+a.WAL)
	}
	return execProgram(argv...)
}

// refuseNewest returns an error if the newest backup is damaged, or if its system identifier or timeline differs from
// the leader's. The argument is the leader's response to IDENTIFY_SYSTEM.
func (has stanzaInfo) refuseNewest(leader string) error {
	system, rest, _ := strings.Cut(leader, "|")
	timeline, _, _ := strings.Cut(rest, "|")
	newest, same := has.Backup[len(has.Backup)-1], false
	for _, db := range has.DB {
		same = same || db.database == newest.Database && db.System.String() == system
	}
	switch {
	case newest.Error:
		return errors.New("the backup has pages with wrong checksums")
	case !same:
		return errors.New("the backup is from another cluster")
	case strconv.Itoa(wal.TimelineOf(newest.Archive.Stop)) != timeline:
		return errors.New("the backup is from a different timeline than the leader's")
	}
	return nil
}

// checkedOutput runs a program and returns its standard output on success. Its standard error goes to Patroni's log.
func checkedOutput(argv ...string) ([]byte, error) {
	c := newCommand(argv...)
	c.Stdout = nil
	out, err := c.Output()
	if err != nil {
		return nil, fmt.Errorf("%s failed: %w", argv[0], err)
	}
	return out, nil
}
