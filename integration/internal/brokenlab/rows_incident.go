//go:build integration

package brokenlab

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// CheckIncidents runs the rows whose faults outlast an incident, or hide behind another's symptoms.
func CheckIncidents(t *testing.T, name string) {
	t.Helper()
	device := harness.AttachLoopDevice(t)
	c := start(t, name, inventory, lab.Extras{Boot: mountDisks, Devices: []string{device}})
	t.Run("values", func(t *testing.T) { checkValues(t, c) })
	Check(t, c, append(slices.Clone(incidentRows), newAbortedDiskRow(device)))
}

var incidentRows = []Row{
	{
		name: "stray_timeline", code: "archive-timeline-ahead", facts: []string{"LEADER"},
		impact: impact{restore: impaired},
		inject: func(s *scene) { s.archiveStrayTimeline() },
		undo:   (*scene).removeStrayTimeline,
	},
	{
		name: "stray_timeline_stops_a_replica", code: "archive-timeline-ahead", facts: []string{"LEADER"},
		impact: impact{restore: impaired}, failsRun: true,
		inject: func(s *scene) {
			s.archiveStrayTimeline()
			s.provokeLog(s.replica, "sql CHECKPOINT; systemctl restart patroni", "requested timeline")
		},
		undo: (*scene).removeStrayTimeline,
	},
	{
		name: "own_login_rejected", facts: []string{"LEADER", `pg_hba\.conf rejects`, `"app"`},
		inject: func(s *scene) {
			// Status reads the sequences of a database only after many inserts.
			harness.AppSQL(s.t, s.leader, "CREATE TABLE busy AS SELECT generate_series(1, 30000)")
			harness.AwaitAnswer(s.t, s.leader, "postgres",
				"SELECT tup_inserted >= 30000 FROM pg_stat_database WHERE datname = 'app'", "t")
			s.shell(s.leader, `sed -i '1i local app postgres reject' $data/pg_hba.conf; sql 'SELECT pg_reload_conf()'`)
		},
		undo: func(s *scene) {
			s.shell(s.leader, `sed -i '/^local app postgres reject/d' $data/pg_hba.conf; sql 'SELECT pg_reload_conf()'`)
		},
	},
	{
		name: "service_exits_without_a_severity", facts: []string{"backup1", "cannot parse line 3.*Main process exited"},
		impact: impact{restore: states{"yes", "partly", "no", "unknown"}}, isStatusOnly: true,
		inject: func(s *scene) {
			s.provokeLog(s.backup, breakBackupServer, "Start request repeated too quickly")
		},
		undo: func(s *scene) {
			s.shell(s.backup, "rm "+brokenUnit+"; systemctl daemon-reload; systemctl reset-failed pgbackrest\n"+
				"systemctl start pgbackrest")
		},
	},
	{
		name: "leader_data_emptied", facts: []string{"data directory of LEADER was emptied"}, isStatusOnly: true,
		inject: func(s *scene) {
			s.shell(s.leader, emptyDataAndHoldClone)
			s.awaitFailover()
			s.awaitOutput("can fail over +yes", "status")
		},
		undo: func(s *scene) { s.shell(s.leader, "kill -CONT $(cat /own/clone.pid)") },
	},
}

// newAbortedDiskRow has ext4 stop writing as after an I/O error, which a remount does not imitate.
func newAbortedDiskRow(device string) Row {
	mount := "mount " + device + " $data; systemctl start patroni"
	return Row{
		name: "data_disk_aborted", code: "disk-read-only", facts: []string{"REPLICA", "read-only"}, failsRun: true,
		inject: func(s *scene) {
			s.shell(s.replica, "systemctl stop patroni; mount "+device+" /mnt; rmdir /mnt/lost+found\n"+
				"cp --archive $data/. /mnt; umount /mnt; "+mount)
			s.awaitHealthy()
			s.provokeLog(s.replica, "mount -o remount,abort $data; systemctl restart patroni || true", "Read-only file system")
		},
		actAdvice: "mount it again",
		act:       func(s *scene) { s.shell(s.replica, "systemctl stop patroni; umount $data; "+mount) },
	}
}

const brokenUnit = "/etc/systemd/system/pgbackrest.service.d/zz-broken.conf"

const breakBackupServer = `mkdir -p $(dirname ` + brokenUnit + `); cat > ` + brokenUnit + ` <<'END'
[Unit]
StartLimitIntervalSec=60
StartLimitBurst=2
[Service]
ExecStartPost=
ExecStart=
ExecStart=/bin/sh -c 'echo cannot parse line 3; sleep 0.3; exit 1'
RestartSec=0.1
END
systemctl daemon-reload; systemctl restart pgbackrest || true`

// emptyDataAndHoldClone suspends the clone, which would otherwise end before status looks.
const emptyDataAndHoldClone = `mkdir -p /own; find $data $wal -mindepth 1 -delete || true
timeout 90 sh -c 'until pgrep -of "[c]opy-replica /" > /own/clone.pid; do sleep 0.05; done'
kill -STOP $(cat /own/clone.pid)`

// archiveStrayTimeline archives the beginning of a timeline that forks from the leader's, as a second primary would.
func (s *scene) archiveStrayTimeline() {
	fork := harness.SQL(s.t, s.leader, "SELECT pg_current_wal_lsn()")
	segment := s.switchWAL()
	s.AwaitArchived(s.t, segment)
	current, err := strconv.ParseInt(segment[:8], 16, 32)
	harness.Must(s.t, err)
	s.strayTimeline = fmt.Sprintf("%08X", current+1)
	s.shell(s.leader, strings.NewReplacer("STRAY", s.strayTimeline, "OWN", segment[:8], "NUMBER", segment[8:]).Replace(
		fmt.Sprintf(`cd $(as_postgres mktemp -d)
{ cat $wal/OWN.history || true; printf '%d\t%s\tno recovery target specified\n'; } > STRAY.history
as_postgres cp $wal/OWNNUMBER STRAYNUMBER
for file in STRAY*; do
  as_postgres pgbackrest --stanza=production --no-archive-async --reset-archive-push-queue-max archive-push $PWD/$file
done`,
			current, fork)))
	harness.Must(s.t, s.writeRow(s.t.Context()))
	harness.SQL(s.t, s.leader, "CHECKPOINT")
	s.AwaitArchived(s.t, s.switchWAL())
}

func (s *scene) removeStrayTimeline() {
	if strings.HasPrefix(s.switchWAL(), s.strayTimeline) {
		return
	}
	remove := func(h *lab.Host, dir string) {
		s.shell(h, "find "+dir+" -name '"+s.strayTimeline+"*' -prune -exec rm -r {} +")
	}
	remove(s.backup, archiveDir)
	for _, h := range s.Databases() {
		remove(h, "$wal")
	}
}
