package history

import (
	"testing"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

func TestSignsOfPostgresInEveryForm(t *testing.T) {
	json := func(process, severity, state, text string) string {
		return `{"error_severity":"` + severity + `","state_code":"` + state + `","message":"` + text +
			`","backend_type":"` + process + `"}`
	}
	for line, want := range map[string]SignKind{
		`[7] LOG:  00000: received fast shutdown request`:                                     PostgresStopped,
		`[7] LOG:  00000: client backend (PID 8) was terminated by signal 9: Killed`:          PostgresCrashed,
		`[7] LOG:  background worker "parallel worker" (PID 8) was terminated by signal 9: x`: PostgresCrashed,
		`[7] LOG:  background worker "daemon: 1/2" (PID 8) was terminated by signal 9: x`:     PostgresCrashed,
		`[7] LOG:  server process (PID 8) exited with exit code 2`:                            PostgresCrashed,
		`[7] LOG:  Background-Worker »x« (PID 8) wurde von Signal 9 beendet: Getötet`:         PostgresCrashed,
		`[7] СООБЩЕНИЕ:  процесс сервера (PID 8) был завершён по сигналу 9: Убито`:            PostgresCrashed,
		`[7] PANIK:  x`: PostgresCrashed,
		`[7] PANIC:  53100: could not write to file "x": No space left on device`:     DiskFull,
		`[7] LOG:  background worker "x" (PID 8) exited with exit code 1`:             "",
		`[7] LOG:  Background-Worker »x« (PID 8) beendete mit Status 1`:               "",
		`[7] LOG:  statement: SELECT 'a (PID 8) was terminated by signal 9: Killed'`:  "",
		json("walwriter", "PANIC", "53100", "konnte nicht in Datei »x« schreiben"):    DiskFull,
		json("client backend", "ERROR", "53100", "konnte Datei »x« nicht erweitern"):  "",
		json("startup", "PANIC", "53200", "Speicher aufgebraucht"):                    OutOfMemory,
		json("client backend", "FATAL", "57P01", "unerwartetem Ende des Postmasters"): PostgresCrashed,
		json("client backend", "FATAL", "57P01", "Anweisung des Administrators"):      "",
		json("checkpointer", "LOG", "", "Checkpoint beginnt: shutdown immediate"):     PostgresStopped,
		json("checkpointer", "LOG", "", "Checkpoint beginnt: time"):                   "",
	} {
		m, isMessage := hostlog.ParseMessage(line)
		var term Term
		if sign, isSign := classify(hostlog.Entry{Service: hostlog.Postgres, Message: m}); isSign {
			term.addAtEnd(sign)
		}
		if !isMessage || (want == "") != (len(term.After) == 0) || want != "" && !hasSign(term.After, want) {
			t.Errorf("%s: %v, want %q", line, term.After, want)
		}
	}
}
