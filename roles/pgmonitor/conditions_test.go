package pgmonitor_test

import (
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner/roletest"
)

// Backups are watched wherever they are: on each backup host, or in storage that the leader
// fills. Only the database hosts have to know of that storage.
func TestAlertsAboutBackups(t *testing.T) {
	const storage = "{cipher_pass: a-password, s3: {bucket: b, endpoint: s3.example.com, key: k, key_secret: s}"
	for name, test := range map[string]struct {
		section string
		hosts   []string
		want    []string
		late    string // the condition of BackupTooOld, in seconds
	}{
		"no":      {},
		"s3":      {section: storage + "}", want: []string{"NoBackup", "BackupTooOld", "BackupFailed"}, late: "> 93600"},
		"weekly":  {section: storage + ", schedule: {diff: ''}}", want: []string{"NoBackup", "BackupTooOld", "BackupFailed"}, late: "> 612000"},
		"by hand": {section: storage + ", schedule: {full: '', diff: ''}}", want: []string{"NoBackup", "BackupFailed"}},
		"hosts":   {hosts: []string{"bk1", "bk2"}, late: "> 93600", want: []string{"NoBackup", "NoBackup", "BackupTooOld", "BackupFailed", "BackupNotVerified", "BackupUseless"}},
	} {
		c := monitoredCluster(t, "password: "+password)
		c.Hosts[0].Sections = maps.Clone(c.Hosts[0].Sections)
		c.Hosts[0].Sections["pgbackrest"] = test.section
		for i, host := range test.hosts {
			c.Hosts = append(c.Hosts, roletest.Host{Name: host, Address: "10.0.0.6" + strconv.Itoa(i), Groups: []string{"backup"}, Sections: c.Hosts[1].Sections})
		}
		h := bareHost()
		if steps, err := c.Apply(t, "mon1", pgmonitor.Name, h, false); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, steps)
		}
		if rules := h.Content("/etc/prometheus/pgrun/alerts.yml"); !strings.Contains(rules, test.late) {
			t.Errorf("%s: no condition has %s", name, test.late)
		}
		var got []string
		for line := range strings.Lines(h.Content("/etc/prometheus/pgrun/alerts.yml")) {
			if _, alert, found := strings.Cut(strings.TrimSpace(line), "alert: "); found && strings.Contains(alert, "Backup") {
				got = append(got, alert)
			}
		}
		if strings.Join(got, " ") != strings.Join(test.want, " ") {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
