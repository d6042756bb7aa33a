package pgbackrest_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestOptionsAreValidated(t *testing.T) {
	for options, want := range map[string]string{
		"global: {buffer-size: 4MiB, io-timeout: null}, backup: {delta: true, backup-standby: no}": "",

		"global: {repo2-path: /srv}":          "options.global.repo2-path: cannot be set, because pgrun owns",
		"expire: {retention-full: 1}":         "keep_days or keep_full",
		"global: {repo-retention-archive: 1}": "keep_days or keep_full",
		"restore: {db-include: app}":          "the playbooks choose",
		"backup: {pg1-path: /srv}":            "pgrun owns",
		"global: {repo1-bundle-size: 1MiB}":   "write repo-bundle-size",
		"global: {compress-type: lz4}":        "only in options.backup",
		"global: {delta: y}":                  "only in options.backup",
		"backup: {compress_level: 1}":         "with hyphens",
		`backup: {exclude: [a, "b\n[x]"]}`:    "line break",
		`backup: {exclude: ""}`:               "is empty",
		"backup: {exclude: [a, ./base/5/1]}":  "files of PostgreSQL",
		"global: {exclude: pg_xact/}":         "files of PostgreSQL",
		"backup: {exclude: [log/, pg_log/]}":  "",
		"backup: {annotation: {a: b}}":        "list of values",
		"restore: {process-max: many}":        "from 1 to 999",
		"global: {log-level-file: off}":       "dropped WAL",
		"global: {repo-s3-token: abcdefghi}":  "is a secret",
	} {
		got := newInventory(t, password+"\noptions: {"+options+"}").Validate(t, "db1", "pgbackrest").Lines()
		if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("%s: %q", options, got)
		}
	}
}

// findOptions returns the lines of a configuration that contain a name, each with its section.
func findOptions(text, name string) string {
	var section string
	var found []string
	for line := range strings.SplitSeq(text, "\n") {
		if strings.HasPrefix(line, "[") {
			section = line
		} else if strings.Contains(line, name) {
			found = append(found, section+line)
		}
	}
	return strings.Join(found, " ")
}

func TestOptionsReplaceDefaults(t *testing.T) {
	c := newInventory(t, s3("bucket: orders, endpoint: s3.example.com, region: eu, key: k, key_secret: s")+`
processes: 3
options:
  global: {io-timeout: 90, repo-block: false}
  backup: {io-timeout: 30, exclude: [a, b], backup-standby: n}
  restore: {process-max: 7}`)
	c.Hosts = append(c.Hosts,
		roletest.Host{Name: "backup1", Address: "10.0.0.31", Groups: []string{"backup"}, Sections: c.Hosts[0].Sections})
	const timeouts = "[global]io-timeout=90 [global:backup]io-timeout=30"
	for _, x := range []struct{ host, file, name, want string }{
		{"db1", "pgbackrest.conf", "io-timeout", timeouts},
		{"db1", "push-s3.conf", "io-timeout", timeouts},
		{"db1", "pgbackrest.conf", "block", "[global]repo2-block=n"},
		{"backup1", "pgbackrest.conf", "block", "[global]repo1-block=n [global]repo2-block=n"},
		{"backup1", "pgbackrest.conf", "exclude", "[global:backup]exclude=a [global:backup]exclude=b"},
		{"backup1", "trial.conf", "process-max",
			"[global]process-max=3 [global:restore]process-max=7 [global:archive-get]process-max=3"},
		{"backup1", "backups.json", "processes", `    "processes": 7`},
		{"backup1", "backups.json", "standby", `  "standby": false,`},
	} {
		h := newMachine()
		h.Say("", "pgbackrest", "help")
		if steps, err := c.Apply(t, x.host, "pgbackrest", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		text := h.Content("/etc/pgbackrest/" + x.file)
		_, stanza, _ := strings.Cut(text, "[orders]")
		if got := findOptions(text, x.name); got != x.want || strings.Contains(stanza, "[") {
			t.Errorf("%+v: got %s in\n%s", x, got, text)
		}
	}
}

func TestUnknownOptionIsNotWritten(t *testing.T) {
	c, h := newInventory(t, password+"\noptions: {backup: {repo-blocks: y}}"), newMachine()
	h.Say("P00   WARN: configuration file contains invalid option 'repo1-blocks'\n", "pgbackrest", "help", "backup")
	_, err := c.Apply(t, "backup1", "pgbackrest", h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "pgbackrest.options.backup.repo-blocks: invalid option") {
		t.Error(err)
	}
	if written, _ := modules.Lookup(t.Context(), h, "/etc/pgbackrest/pgbackrest.conf"); written != nil {
		t.Error("the configuration was written")
	}
}

func TestBlocksFollowTheVersion(t *testing.T) {
	var b repo.Backup
	b.Info.Repository.BlockMaps = 1
	for _, x := range []struct {
		version       string
		writes, reads bool
	}{{"2.45-1", false, false}, {"2.54.2-1", false, true}, {"2.55.0-1", true, true}, {"2.60.0-1", true, true}} {
		h := newMachine()
		h.Install(fake.Package{Name: "pgbackrest", Version: x.version})
		if steps, err := newInventory(t, password).Apply(t, "backup1", "pgbackrest", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if text := h.Content("/etc/pgbackrest/pgbackrest.conf"); strings.Contains(text, "repo1-block=y") != x.writes {
			t.Errorf("%+v:\n%s", x, text)
		}
		if err := b.RefuseOldReader(t.Context(), h); runner.IsRefused(err) == x.reads {
			t.Errorf("%+v: %v", x, err)
		}
	}
}

// The disk checks reserve this size for the next full backup.
func TestBlockBackupsHaveASize(t *testing.T) {
	has, err := repo.Parse([]byte(`[{"backup": [
		{"label": "F", "type": "full", "info": {"size": 1000, "repository": {"delta": 300}}},
		{"label": "I", "type": "incr", "reference": ["F"], "info": {"size": 2000, "repository": {"delta": 5}}},
		{"label": "D", "type": "diff", "reference": ["F"], "info": {"size": 2000, "repository": {"size": 7}}}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []int64{300, 600, 7} {
		if b := has.Backups[i]; b.Info.Repository.Size != want {
			t.Errorf("%+v, want %d", b, want)
		}
	}
}
