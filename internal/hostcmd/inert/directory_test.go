package inert

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func newDataDir(t *testing.T) string {
	data := t.TempDir()
	writeFiles(t, data, map[string]string{
		"PG_VERSION":           "17\n",
		"postgresql.conf":      "archive_mode = 'on'\nmax_worker_processes = '8'\nport = '5432'",
		"postgresql.auto.conf": "work_mem = '9MB'\n Max_Logical_Replication_Workers=6\nprimary_conninfo 'host=db1'\n",
	})
	return data
}

// readEffective returns the settings as a server would read them: the last line wins.
func readEffective(t *testing.T, data string) Settings {
	t.Helper()
	settings := Settings{}
	for _, file := range []string{"postgresql.conf", "postgresql.auto.conf"} {
		text, err := os.ReadFile(data + "/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(strings.ToLower(string(text))) {
			if name, value, _ := strings.Cut(strings.Replace(strings.TrimSpace(line), "=", " ", 1), " "); name != "#" {
				settings[name] = strings.Trim(value, " '")
			}
		}
	}
	return settings
}

func TestDirectoryBecomesInert(t *testing.T) {
	data := newDataDir(t)
	// The second call also has to take back the first one's max_worker_processes.
	for _, want := range []Settings{For(17), ForHotStandby(17).With(Settings{"max_worker_processes": "8"})} {
		if err := makeInert(data); err != nil {
			t.Fatal(err)
		}
		got := readEffective(t, data)
		for name, value := range want.With(Settings{"port": Port, "restore_command": "false", "work_mem": "9mb"}) {
			if actual, isSet := got[name]; !isSet || actual != strings.ToLower(value) {
				t.Errorf("%s is %q, want %q", name, actual, value)
			}
		}
		writeFiles(t, data, map[string]string{"standby.signal": ""})
	}
}

func TestOnlyStoppedDataBecomesInert(t *testing.T) {
	if err := makeInert(t.TempDir()); err == nil || !strings.Contains(err.Error(), "not a data directory") {
		t.Errorf("an empty directory: %v", err)
	}
	const noProcess = 1 << 30
	for name, c := range map[string]struct {
		pid               int
		isCopy, isRefused bool
	}{
		"running": {pid: os.Getpid(), isRefused: true}, "killed": {pid: noProcess},
		"copy of a running one": {pid: os.Getpid(), isCopy: true},
	} {
		data := newDataDir(t)
		named := data
		if c.isCopy {
			named = t.TempDir()
		}
		writeFiles(t, data, map[string]string{"postmaster.pid": fmt.Sprintf("%d\n%s\n", c.pid, named)})
		err := makeInert(data)
		if archives := readEffective(t, data)["archive_mode"] == "on"; (err != nil) != c.isRefused ||
			archives != c.isRefused {
			t.Errorf("%s: %v; archives: %t", name, err, archives)
		}
	}
}

func TestServerMajor(t *testing.T) {
	sockets := t.TempDir()
	writeFiles(t, sockets, map[string]string{".s.PGSQL.5433.lock": "4711\n" + newDataDir(t) + "\n1700000000\n5433\n"})
	for port, want := range map[string]int{"5433": 17, "5432": 0} {
		if got := ServerMajor(os.ReadFile, sockets, port); got != want {
			t.Errorf("port %s: %d, want %d", port, got, want)
		}
	}
}
