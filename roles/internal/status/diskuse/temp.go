package diskuse

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/psql"
)

// tempPrefix begins the name of a temporary file, or of a parallel query's directory. The process's ID follows.
const tempPrefix = "pgsql_tmp"

func (s survey) explainTempFiles(ctx context.Context, u Usage, dir string) Usage {
	pid := s.findTempOwner(ctx, dir)
	if owner := s.readSession(ctx, pid); owner.PID != 0 {
		u.What, u.Query = u.What+", mostly from "+owner.String(), journald.Clean(owner.Query)
		u.Cure = s.adviseEnd(owner).Say("; temp_file_limit in postgres.parameters limits such files")
		return u
	}
	u.What += " in " + journald.Clean(dir)
	runAsPostgres := func(script string) advice.Text {
		return advice.RunOn(s.Host.Name, "sudo -u postgres sh -c "+quote.Shell(script))
	}
	switch {
	case pid == 0:
		u.Cure = advice.Say(enlarge + "; or restart PostgreSQL, which removes them")
	case s.readProcessName(ctx, pid) == "postgres": // with a full disk, the server may accept no connection
		u.What += fmt.Sprintf(", mostly from the process %d", pid)
		u.Cure = advice.Say("to end its session, which rolls its transaction back, ").
			Add(runAsPostgres(fmt.Sprintf("ls -l /proc/%d/fd | grep -q %s && kill %[1]d", pid, tempPrefix)))
	default:
		u.What += fmt.Sprintf(", mostly from the process %d, which has exited", pid)
		u.Cure = runAsPostgres(fmt.Sprintf(`cd / && ! grep -qs postgres /proc/%d/comm && find %s -path "*/%s%[1]d.*" -delete`,
			pid, quote.ShellIfNeeded(dir), tempPrefix))
	}
	return u
}

// findTempOwner returns the process with the most temporary files in a directory, or 0.
func (s survey) findTempOwner(ctx context.Context, dir string) (owner int) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	amounts := map[int]int64{}
	add := func(name string, amount int64) {
		number, _, _ := strings.Cut(strings.TrimPrefix(name, dir+"/"+tempPrefix), ".")
		pid, _ := strconv.Atoi(number)
		if amounts[pid] += amount; pid > 0 && amounts[pid] > amounts[owner] {
			owner = pid
		}
	}
	for _, name := range s.listMatching(ctx, dir, tempPrefix+"[1-9]*") {
		add(name, s.weighTempFile(ctx, name))
	}
	if owner == 0 { // too many to list
		for _, f := range s.listOpenFiles(ctx, func(target string) bool { return isWithin(target, dir) }) {
			add(f.target, 1)
		}
	}
	return owner
}

func (s survey) weighTempFile(ctx context.Context, name string) int64 {
	stat, _ := s.Lstat(ctx, name)
	switch {
	case stat == nil, s.disk.HasNoInodes && !stat.Mode.IsDir():
		return 1
	case !stat.Mode.IsDir():
		return stat.Size
	}
	sum := stat.Size / bytesPerName
	for _, inner := range s.listMatching(ctx, name, "*") {
		sum += s.weighTempFile(ctx, inner)
	}
	return sum
}

// session is a row of pg_stat_activity.
type session struct {
	PID                                       int
	Role, Database, Application, State, Query string
	BackendStart, XactStart                   time.Time
}

func (s session) String() string {
	return fmt.Sprintf("the session %d (role %s, database %s, application %q, %s)", s.PID, journald.Clean(s.Role),
		journald.Clean(s.Database), journald.Clean(s.Application), s.State)
}

// selectSession leads from a parallel worker to its session.
const selectSession = `SELECT pg_catalog.json_build_object('pid', a.pid, 'role', a.usename, 'database', a.datname,
  'application', a.application_name, 'state', a.state, 'query', a.query, 'backendstart', a.backend_start,
  'xactstart', a.xact_start)
FROM pg_catalog.pg_stat_activity p JOIN pg_catalog.pg_stat_activity a
  ON a.pid OPERATOR(pg_catalog.=) coalesce(p.leader_pid, p.pid)
WHERE p.pid OPERATOR(pg_catalog.=) :'pid'::pg_catalog.int4 AND a.datname IS NOT NULL;
`

// readSession returns the session of a process. It is zero if there is none, or if the server does not answer.
func (s survey) readSession(ctx context.Context, pid int) (found session) {
	if s.member.Data == "" || s.readProcessName(ctx, pid) != "postgres" {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, 2*countTimeout)
	defer cancel()
	values := map[string]string{"pid": strconv.Itoa(pid)}
	if err := s.member.Query(ctx, s, "postgres", selectSession, values, &found); err != nil {
		return session{}
	}
	return found
}

func (s survey) adviseEnd(owner session) advice.Text {
	return advice.Say("to end that session, which rolls its transaction back and frees the files, ").Add(psql.Session{
		Login: psql.Login{Server: s.Host}, PID: owner.PID, BackendStart: owner.BackendStart, XactStart: owner.XactStart,
	}.AdviseEnd())
}
