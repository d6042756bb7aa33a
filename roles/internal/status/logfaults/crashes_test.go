package logfaults

import (
	"testing"
	"testing/synctest"
)

func TestACrashHasItsCauseAndItsSession(t *testing.T) {
	const logged = app + `"error_severity":"LOG","message":`
	const login = logged + `"connection authorized: user=app database=shop application_name=my job SSL enabled (x)"`
	const who = `role "app" in database "shop", application "my job", from 10.0.0.9`
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct{ log, kills, code, words string }{
			"an old session": {once(login, 3000) + once(killed, 9), "0", "", "The process served " + who},
			"a reused PID":   {once(login, 99) + once(logged+`"disconnection: x"`, 50) + once(killed, 9), "0", "", ") map["},
			"no counter":     {once(killed, 9), "0", "", "by SIGKILL"},
			"the cgroup":     {once(killed, 9), "1", "", "probably because it ran out of memory"},
			"another signal": {once(aborted, 9), "1", "", "crashed 9 s ago (server"},
			"repeated": {repeat(killed, 30, 20, 10) + once(login, 12) + once(killed, 9), "3", "repeated-crashes",
				"stop the client of " + who},
		} {
			h, o := newServer(c.log)
			h.Put("/sys/fs/cgroup/memory.events", "oom 5\noom_kill "+c.kills+"\n")
			check(t, name, ReadServer(t.Context(), o, true, nameFile), c.code, c.words)
		}
	})
}

func TestADataFileOfRootStaysAFault(t *testing.T) {
	const denied = app + `"error_severity":"ERROR","state_code":"42501","message":"could not open file \"base/5/`
	synctest.Test(t, func(t *testing.T) {
		_, o := newServer(repeat(denied+`9\""`, 900, 880, 1))
		check(t, "denied", ReadServer(t.Context(), o, true, nameFile), "session-errors", "postgres: /data/base/5/9")
		_, o = newServer(repeat(denied+`8\""`, 900, 880, 1))
		check(t, "dropped", ReadServer(t.Context(), o, true, nameFile), "", "[]")
	})
}
