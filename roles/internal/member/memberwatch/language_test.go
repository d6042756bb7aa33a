package memberwatch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/runner"
)

type logged struct {
	pid                            int
	process, severity, state, text string
}

func (l logged) format(destination string) string {
	now := time.Now().UTC().Format("2006-01-02 15:04:05.000 MST")
	switch destination {
	case "jsonlog":
		return fmt.Sprintf(`{"timestamp":%q,"pid":%d,"error_severity":%q,"state_code":%q,"message":%q,"backend_type":%q}`,
			now, l.pid, l.severity, l.state, l.text, l.process)
	case "csvlog":
		return fmt.Sprintf(`%s,,,%d,,6b.68,2,,%[1]s,,0,%[3]s,%s,"%s",,,,,,,,,"","%s",,0`,
			now, l.pid, l.severity, l.state, strings.ReplaceAll(l.text, `"`, `""`), l.process)
	}
	return fmt.Sprintf("%s [%d] %s:  %s: %s", now, l.pid, l.severity, l.state, l.text)
}

// newLogging returns a member whose server has logged the messages three times. The format stderr is verbose.
func newLogging(destination, journal string, messages ...logged) (Member, *fake.Host) {
	var text string
	for _, l := range messages {
		text += l.format(destination) + "\n"
	}
	h := fake.New()
	h.PutBack(storage.LogDirectory+"/postgresql.log", "", time.Now())
	h.Say(strings.Repeat(text, 3), "tail")
	h.Say(journal, "journalctl")
	h.SetUnit(modules.Unit{Name: "patroni.service"})
	return Member{View: &runner.View{Host: runner.Peer{Name: "db2"}}, Data: "/data"}, h
}

func TestRemovedWALInAnyLanguage(t *testing.T) {
	const segment = "000000010000000000000003"
	for text, isGone := range map[string]bool{
		"could not receive data from WAL stream: ERROR:  requested WAL segment %s has already been removed":          true,
		"konnte keine Daten vom WAL-Stream empfangen: FEHLER:  das angeforderte WAL-Segment %s wurde schon entfernt": true,
		"x : ERREUR:  le segment demandé du journal de transaction, %s, a déjà été supprimé":                         true,
		"x: 错误:  所要求的WAL段%s已经被删除":                                                                                    true,
		`x: ERROR:  could not open file "pg_wal/%s": Permission denied`:                                              false,
		"x: ERROR:  could not read from WAL segment %s, offset 0: Input/output error":                                false,
	} {
		for _, destination := range []string{"jsonlog", "csvlog", "stderr"} {
			m, h := newLogging(destination, "", logged{7, "walreceiver", "FATAL", "08P01", fmt.Sprintf(text, segment)})
			if _, err := m.WhyNoStream(t.Context(), h); (err != nil) != isGone {
				t.Errorf("%s, %s: %v", destination, text, err)
			}
		}
	}
}

func TestRemovedWALIsNoFaultWhileReplayMoves(t *testing.T) {
	const removed = "x: ERROR:  requested WAL segment 00000001000000000000000%d has already been removed"
	var w Watch
	for i, segment := range []int{3, 5, 5} {
		m, h := newLogging("stderr", "", logged{7 + i, "walreceiver", "FATAL", "08P01", fmt.Sprintf(removed, segment)})
		w.Member, w.wal.lastRead = m, time.Now().Add(-walRetry)
		if err := w.checkMissingWAL(t.Context(), h, rest.Node{}); (err != nil) != (i == 2) {
			t.Errorf("look %d: %v", i, err)
		}
	}
}

func TestClientsErrorsAreNotTheServers(t *testing.T) {
	for _, destination := range []string{"jsonlog", "csvlog", "stderr"} {
		m, h := newLogging(destination, "",
			logged{7, "walreceiver", "FATALT", "08006", "kunde inte ansluta till primärserver"},
			logged{8, "client backend", "FATAL", "28P01", "Passwort-Authentifizierung für Benutzer »app« fehlgeschlagen"},
			logged{9, "client backend", "FATAL", "57P03", "das Datenbanksystem startet"})
		if got := m.Quote(t.Context(), h); got != "the server logged: kunde inte ansluta till primärserver" {
			t.Errorf("%s: %s", destination, got)
		}
	}
}

func TestFailingRecoveryInGerman(t *testing.T) {
	for _, destination := range []string{"jsonlog", "csvlog"} {
		m, h := newLogging(destination, "",
			logged{8, "startup", "PANIK", "XX000", "konnte keinen gültigen Checkpoint-Datensatz finden"},
			logged{7, "postmaster", "LOG", "00000", "Startprozess (PID 8) wurde von Signal 6 beendet: Abgebrochen"})
		if err := m.WhyDown(t.Context(), h, rest.Node{State: "starting"}); !HasDamage(err) {
			t.Errorf("%s: %v", destination, err)
		}
		m, h = newLogging(destination, "", logged{8, "startup", "LOG", "00000", "Standby-Modus eingeschaltet"},
			logged{7, "postmaster", "LOG", "00000", "Background-Worker »x« (PID 9) beendete mit Status 1"})
		if err := m.WhyDown(t.Context(), h, rest.Node{State: "starting"}); err != nil {
			t.Errorf("%s, another process: %v", destination, err)
		}
	}
}

func TestAStartAfterAFailedOne(t *testing.T) {
	const failed = "ERROR: postmaster is not running\nINFO: postmaster pid=7\n"
	for lines, want := range map[string]string{
		"[7] LOG:  redirecting log output to logging collector process":                   "",
		"[7] LOG:  00000: redirecting log output to logging collector process":            "",
		"[7] LOG:  Logausgabe wird an Logsammelprozess umgeleitet":                        "",
		"[7] FATAL:  could not access file \"x\"\n[7] LOG:  database system is shut down": "logged: could not access",
		"[7] LOG:  22023: ungültiger Wert für Parameter »work_mem«: »x«\n[7] ORT:  f, guc.c:7\n" +
			"[7] FATAL:  F0000: Konfigurationsdatei »/data/postgresql.conf« enthält Fehler": "logged: ungültiger Wert",
	} {
		m, h := newLogging("jsonlog", failed+lines+"\n")
		err := m.WhyDown(t.Context(), h, rest.Node{State: "starting"})
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", lines, err)
		}
	}
}
